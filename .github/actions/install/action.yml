name: Install Stormglass
description: Builds the command `stormglass` at the ref of this action, caches it, and adds it to PATH

inputs:
  features:
    description: The features of the command, with commas between them. `systems` adds all built-in systems
    default: containers

runs:
  using: composite
  steps:
    - id: sources
      name: Identify the build
      shell: bash
      working-directory: ${{ github.action_path }}/../../..
      env:
        FEATURES: ${{ inputs.features }}
      # The ref may be a branch, so the key is a hash of the sources. The image determines the version of libc.
      run: |
        hash=$({
          echo "$FEATURES"
          find Cargo.toml Cargo.lock checker scenarios sim systems -type f -print0 | LC_ALL=C sort -z |
            xargs -0 git hash-object --
        } | git hash-object --stdin)
        echo "key=stormglass-${ImageOS:-$RUNNER_OS}-$RUNNER_ARCH-$hash" >>"$GITHUB_OUTPUT"
    - id: cache
      uses: actions/cache/restore@v5
      with:
        path: ${{ runner.temp }}/stormglass/bin
        key: ${{ steps.sources.outputs.key }}
    - if: steps.cache.outputs.cache-hit != 'true'
      name: Build the command
      shell: bash
      working-directory: ${{ github.action_path }}/../../..
      env:
        FEATURES: ${{ inputs.features }}
      run: |
        cargo install --locked --force --path scenarios --no-default-features --features "$FEATURES" --profile command \
          --root "$RUNNER_TEMP/stormglass" --target-dir "$RUNNER_TEMP/stormglass/target"
    # Saving is a step of its own, because `actions/cache` saves nothing if the job finds a failure.
    - if: steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v5
      with:
        path: ${{ runner.temp }}/stormglass/bin
        key: ${{ steps.sources.outputs.key }}
    - name: Add the command to PATH
      shell: bash
      run: echo "$RUNNER_TEMP/stormglass/bin" >>"$GITHUB_PATH"
