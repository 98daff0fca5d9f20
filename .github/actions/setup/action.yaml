name: Set up the tests
description: Installs Rust and a conda client, and restores the build cache and the programs that the tests run.
inputs:
  assets:
    description: The tier whose programs are kept in a cache, `ci` or `soak`. By default, none are.
    default: ""
runs:
  using: composite
  steps:
    # The version that tests/instructions.txt was counted with. The counts of another version are only reported.
    - shell: bash
      run: |
        echo RUSTUP_TOOLCHAIN=1.100.1 >>"$GITHUB_ENV"
        rustup toolchain install 1.100.1 --profile minimal --component clippy --component rustfmt
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
        generate-run-shell: false
    # One cache for each job, because each builds with other settings.
    - uses: Swatinem/rust-cache@v2
      with:
        cache-on-failure: true
    - if: inputs.assets != ''
      uses: actions/cache@v4
      with:
        path: ~/.cache/garage-holdfast/assets
        key: assets-${{ runner.arch }}-${{ inputs.assets }}-${{ hashFiles('tests/assets.sh', 'tests/versions.bash', 'tests/cluster/programs', 'tests/controlplane/**', 'tests/flux/**', 'tests/prometheus/**') }}
    # Ubuntu's AppArmor policy keeps unprivileged users from creating namespaces.
    - shell: bash
      run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
