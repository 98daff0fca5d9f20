# The Go modules in tests/ are left out: their versions are those of tests/versions.bash, and change with it.
version: 2
updates:
  - package-ecosystem: cargo
    directories: [/, /tests/fuzz]
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    groups:
      # The crates of each of these two groups compile only in matching versions.
      kubernetes:
        patterns: [kube, "kube-*", k8s-openapi, schemars]
      opentelemetry:
        patterns: ["*opentelemetry*"]
      compatible:
        update-types: [minor, patch]
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    groups:
      actions:
        patterns: ["*"]
  - package-ecosystem: docker
    directory: /
    schedule:
      interval: weekly
