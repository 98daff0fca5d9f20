//! How members run. There are two backends: [`node_local`] runs a pool as a DaemonSet on HostPaths, and [`claims`] runs each
//! member as a StatefulSet on PersistentVolumeClaims.
//!
//! No other module names a backend. [`of`] describes one member, and [`Members`] plans the members of a site. Decisions use
//! these terms:
//!
//! | Decision | Pool | Claims |
//! | --- | --- | --- |
//! | stop ([`Switch::stop`]) | remove the Node's activation label | scale the StatefulSet to 0 |
//! | start ([`Switch::start`]) | restore the label | scale it to 1 |
//! | restart | delete the Pod | delete the Pod |
//! | re-pin ([`Pins`]) | Node annotations, recovery pin, status | `spec.nodeId`, status |
//! | retire ([`Retirement`]) | remove the label and annotations | delete the StatefulSet, follow the retention policy |

pub(crate) mod claims;
mod declared;
pub(crate) mod image_trial;
pub(crate) mod images;
pub(crate) mod live;
mod member;
mod members;
pub(crate) mod next_pod;
pub(crate) mod node_local;
pub(crate) mod objects;
mod pins;
pub(crate) mod restart;
mod scope;
mod switch;
pub(crate) mod trial_pod;

use holdfast_crds::ids::MemberName;

pub(crate) use claims::rebuild::awaits_new_templates;
pub(crate) use claims::rebuild::is_outdated_claim;
pub(crate) use claims::render::empty_claim;
pub(crate) use claims::{gateway, gateway_group, separation};
pub(crate) use declared::{Declared, has_members};
pub(crate) use live::{LiveObjects, LiveState, Machine};
pub(crate) use member::{MemberBackend, OutdatedDisks, Retirement, Succession, Words};
pub(crate) use members::{Members, SiteState, with_site};
pub(crate) use pins::Pins;
pub use pins::Write;
pub(crate) use switch::{Start, Switch};

/// The member with this name, as its backend describes it.
pub(crate) fn of(name: &MemberName) -> Box<dyn MemberBackend + '_> {
    match name {
        MemberName::Pool { pool, node } => Box::new(node_local::PoolMember { name, pool, node }),
        MemberName::Claims { garage_node } => {
            Box::new(claims::ClaimsMember { name, garage_node: garage_node.as_str() })
        }
    }
}
