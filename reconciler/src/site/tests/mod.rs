#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod clients;
mod crash;
mod disks;
mod drains;
mod external_changes;
mod extras;
mod guards;
mod live_template;
mod reasons;
mod resync;
mod returns;
mod speed;
mod tokens;
mod upgrade;
mod vectors;
mod versions;

pub(crate) use crate::testing::sim::pools as world;
