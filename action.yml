name: shakedown
description: Installs shakedown, runs a suite of crash and partition tests, and uploads the report.
inputs:
  suite:
    description: The suite file. Without it, the action only installs shakedown and prepares the runner.
    default: ""
  for:
    description: Time budget, such as 30m. By default, each test runs as often as the suite says.
    default: ""
  version:
    description: The release to install. By default, that of this action.
    default: ""
  artifact:
    description: Name of the artifact with the report.
    default: shakedown-report
runs:
  using: composite
  steps:
    - name: Install shakedown
      shell: bash
      env: {VERSION: "${{ inputs.version }}"}
      run: |
        "$GITHUB_ACTION_PATH/scripts/install" "$RUNNER_TEMP/shakedown" "$VERSION"
        echo "$RUNNER_TEMP/shakedown/bin" >> "$GITHUB_PATH"
    - name: Allow user namespaces and FUSE
      # Only a runner that is discarded after the job is changed.
      if: runner.environment == 'github-hosted'
      shell: bash
      run: |
        sudo sysctl -e -w kernel.apparmor_restrict_unprivileged_userns=0
        sudo chmod a+rw /dev/fuse
    - shell: bash
      run: shakedown doctor
    - name: Run the suite
      if: inputs.suite != ''
      shell: bash
      env: {SUITE: "${{ inputs.suite }}", BUDGET: "${{ inputs.for }}"}
      run: shakedown suite --junit junit.xml ${BUDGET:+--for "$BUDGET"} -- "$SUITE"
    - name: Upload the report
      if: always() && inputs.suite != ''
      uses: actions/upload-artifact@v4
      with:
        name: ${{ inputs.artifact }}
        path: |
          junit.xml
          runs/suites/**/*.html
          runs/suites/**/*.yaml
