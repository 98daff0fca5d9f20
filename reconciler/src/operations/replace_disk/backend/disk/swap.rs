//! The disks of a pool member during `replace-disk`. Pure functions.

use holdfast_crds::ids::Quoted;
use holdfast_crds::names::{DiskLayout, clean_path};
use holdfast_crds::resources::v1beta2::NodeLocalPool;
use holdfast_crds::text::shell::quote;
use serde_json::{Value, json};

use super::work::Work;
use super::{New, check_directories, declared_disks, id, is_out, job, pool_and_node};
use crate::operations::replace_disk::backend::{Disks, Preview};
use crate::operations::replace_disk::helper_pod;
use crate::operations::replace_disk::helper_pod::Helper;
use crate::site_requests::Error;
use crate::site_requests::SiteView;
use crate::site_requests::machines::Machine;
use holdfast_crds::operations::replace_disk::Swap;
use holdfast_crds::operations::replace_disk::{METADATA, Selection};

/// Each directory on the Node, with the name that `--new` has for it. Data paths are numbered as in the spec.
pub(super) fn directories(pool: &NodeLocalPool, layout: &DiskLayout) -> Vec<(String, String)> {
    let mut all = vec![(METADATA.to_owned(), clean_path(&layout.metadata_host_path))];
    for data in layout.data_paths() {
        let index = pool.data_paths.iter().position(|path| clean_path(&path.path) == clean_path(&data.path));
        all.push((
            index.map_or_else(|| "data".to_owned(), |k| format!("data-{k}")),
            clean_path(&data.host_path),
        ));
    }
    all
}

fn selected(pool: &NodeLocalPool, layout: &DiskLayout, new: &Selection) -> Vec<String> {
    directories(pool, layout)
        .into_iter()
        .filter(|(name, _)| new.includes(name))
        .map(|(_, path)| path)
        .collect()
}

pub(crate) fn preview(site: &SiteView, swap: &Swap<'_>) -> Result<Preview, Error> {
    let (pool, layout) = declared_disks(site, swap.member)?;
    check_directories(&Work::new(pool, &layout, New::All, &[]), swap.member, swap.on_system_disk)?;
    let all = directories(pool, &layout);
    swap.new.check(swap.member, all.iter().map(|(name, _)| name.as_str())).map_err(Error::usage)?;
    let mut preview = Preview { old: selected(pool, &layout, swap.new), ..Preview::default() };
    // No Pod can check the disks beside Garage's.
    if let Some(successor) = swap.successor().filter(|successor| site.record_of(successor).is_some()) {
        let what = format!(
            "the pool already selects Node {}, so no Pod can check or prepare its disks",
            pool_and_node(&successor)?.1
        );
        if !site.machines.runs(&successor) {
            let what = format!(
                "{what}, and Garage does not run there. Follow `kubectl holdfast status{}` until it does, then run this command again",
                site.arguments()
            );
            return Err(Error::refused(what));
        }
        preview.warnings.push(format!("{what}. Make sure that they were empty, and are not the system disk"));
    }
    Ok(preview)
}

pub(crate) fn disks(site: &SiteView, swap: &Swap<'_>, machine: Machine) -> Result<Disks, Error> {
    let (pool, layout) = declared_disks(site, swap.member)?;
    let (_, node) = pool_and_node(swap.member)?;
    let mut disks = Disks {
        stopped: is_out(site, swap.member).map_err(|failure| failure.what),
        directories: selected(pool, &layout, swap.new),
        rearrange: Ok(None),
        ..Disks::default()
    };
    let Some(successor) = swap.successor() else {
        disks.before_check = match machine {
            Machine::Ready => None,
            Machine::DeclaredOff => {
                Some(format!("Start the machine, and then run `{}`", Machine::untaint_command(node.as_str())))
            }
            _ => Some(format!("Start the machine, so that Node {node} becomes Ready")),
        };
        return Ok(disks);
    };
    let is_selected = site.record_of(&successor).is_some();
    let (_, new_node) = pool_and_node(&successor)?;
    // In this order, the new Node cannot join as an additional member.
    disks.before_release = if machine == Machine::Deleted {
        (!is_selected).then(|| how_to_select(pool, new_node.as_str()))
    } else {
        Some(format!("Power off the old machine, and then run `kubectl delete node {node}`"))
    };
    Ok(disks)
}

fn how_to_select(pool: &NodeLocalPool, node: &str) -> String {
    let labels =
        pool.selector.match_labels.iter().flatten().map(|(key, value)| quote(&format!("{key}={value}")));
    let labels: Vec<String> = labels.collect();
    let what = format!("Give Node {node} the labels that pool {} selects", Quoted(pool.name.as_str()));
    if labels.is_empty() || pool.selector.match_expressions.as_ref().is_some_and(|all| !all.is_empty()) {
        what
    } else {
        format!("{what}: `kubectl label node {node} {}`", labels.join(" "))
    }
}

/// The Pod of `disk --job`, for the selected directories.
pub fn check(site: &SiteView, swap: &Swap<'_>, helper: &Helper) -> Result<Value, Error> {
    let (pool, layout) = declared_disks(site, swap.member)?;
    let new = if swap.new.includes(METADATA) { New::All } else { New::Data };
    let mut work = Work::new(pool, &layout, new, swap.on_system_disk);
    check_directories(&work, swap.member, swap.on_system_disk)?;
    let all = directories(pool, &layout).into_iter();
    work.staying = all.filter(|(name, _)| !swap.new.includes(name)).map(|(_, path)| path).collect();
    let member = swap.successor().unwrap_or_else(|| swap.member.clone());
    let mut spec = job::spec(&id(site)?, pool_and_node(&member)?, &work, helper);
    // Garage's Pod stays off the Node until this one has ended.
    spec["activeDeadlineSeconds"] = json!(helper_pod::DEADLINE_SECONDS);
    Ok(spec)
}
