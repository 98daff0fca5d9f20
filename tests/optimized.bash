# Cargo arguments for the tests that compute for long. Dependencies keep the settings of every other test, so that they are not
# built again. Level 1 is not enough: it calls the dependencies' unoptimized copies of standard library functions, and simulated
# schedules take more than twice as long. Debug assertions are off; an overflow still fails a test.
optimize() { # optimize PACKAGE: prints one argument per line
  printf -- "--config=profile.dev.package.$1.%s\n" opt-level=2 debug-assertions=false overflow-checks=true
}
# For the benchmarks. Optimizing the reconciler is the longest step of a clean build, so only its tests are built that way.
mapfile -t measured < <(optimize holdfast-crds)
mapfile -t simulated < <(optimize holdfast-crds && optimize holdfast-reconciler)
measured+=(--locked --features holdfast-reconciler/simulation --workspace)
simulated+=(--locked --features holdfast-reconciler/simulation --package holdfast-reconciler --lib)
# The instruction counts depend on it.
export CARGO_INCREMENTAL=0
# A simulated schedule mostly makes small allocations. A larger cache for them saves 5 %.
export GLIBC_TUNABLES=glibc.malloc.tcache_count=500
