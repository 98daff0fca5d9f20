//! Contains no code. Cargo selects the features of a dependency from the packages that it builds, so `cargo test -p CRATE`
//! would rebuild most dependencies with a smaller set. Each crate has this one as a dev-dependency, which selects the same
//! set every time. Optimized builds that include a benchmark switch it off with `--cfg holdfast_release`, so that no
//! feature of a test dependency reaches a shipped binary.
