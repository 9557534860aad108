.nightly:
  image: rust:latest
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  variables:
    SUITE: suites/nightly.yaml
    NIGHT: 20m
  before_script:
    - command -v shakedown || cargo install --git "$SHAKEDOWN_GIT" --locked shakedown
part:
  extends: .nightly
  parallel: 2
  cache: {key: nightly-$CI_COMMIT_REF_SLUG, paths: [runs], policy: pull}
  script:
    - shakedown suite "$SUITE" --for "$NIGHT" --part "$CI_NODE_INDEX/$CI_NODE_TOTAL" --export report || test $? -le 3
    - mkdir parts && mv report "parts/$CI_NODE_INDEX"
  artifacts: {paths: [parts], expire_in: 1 day}
merge:
  extends: .nightly
  needs: [part]
  when: always
  resource_group: nightly
  cache: {key: nightly-$CI_COMMIT_REF_SLUG, paths: [runs], when: always}
  script:
    - shakedown merge parts/*/ --junit junit.xml --export report
  after_script:
    - shakedown gc --keep-last 3 --also suites --delete
    - shakedown gc --max-bytes 4GiB --also suites --also failures --delete
  artifacts:
    when: always
    paths: [report]
    reports: {junit: junit.xml}
