name: shakedown
description: Installs shakedown, runs a suite of crash and partition tests or merges its parts, and uploads the report.
inputs:
  suite:
    description: The suite file. Without it and `merge`, the action only installs shakedown and prepares the runner.
    default: ""
  for:
    description: Time budget, such as 30m. By default, each test runs as often as the suite says.
    default: ""
  part:
    description: The part of the suite that this job runs, such as 2/8. Give each part its own `artifact`.
    default: ""
  merge:
    description: A pattern for the artifacts of the parts, such as part-*. The job merges those instead of running a suite.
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
      # Only a runner that is discarded after the job is changed. In a container this fails, and `doctor` says what is missing.
      if: runner.environment == 'github-hosted'
      shell: bash
      run: |
        sudo sysctl -e -w kernel.apparmor_restrict_unprivileged_userns=0 || true
        sudo chmod a+rw /dev/fuse || true
    - shell: bash
      run: shakedown doctor
    - name: Run the suite
      if: inputs.suite != ''
      shell: bash
      env: {SUITE: "${{ inputs.suite }}", BUDGET: "${{ inputs.for }}", PART: "${{ inputs.part }}"}
      run: shakedown suite --junit junit.xml --export shakedown-report ${BUDGET:+--for "$BUDGET"} ${PART:+--part "$PART"} -- "$SUITE"
    - if: inputs.merge != ''
      uses: actions/download-artifact@v7
      with: {pattern: "${{ inputs.merge }}", path: shakedown-parts}
    - name: Merge the parts
      if: inputs.merge != ''
      shell: bash
      run: shakedown merge --junit junit.xml --export shakedown-report shakedown-parts/*/
    - name: Upload the report
      if: always() && (inputs.suite != '' || inputs.merge != '')
      uses: actions/upload-artifact@v6
      with:
        name: ${{ inputs.artifact }}
        path: shakedown-report
