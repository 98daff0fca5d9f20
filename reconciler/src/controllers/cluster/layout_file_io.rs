//! Has the only node of a site save its layout again (N162).

use super::memory::Memory;
use super::{Error, Shared};
use crate::observe::Observation;
use crate::site::runtime::layout_file;
use crate::site_objects::load;

pub(super) async fn save(
    shared: &Shared,
    observation: &Observation,
    memory: &mut Memory,
) -> Result<(), Error> {
    let due = layout_file::to_save(&observation.garage);
    // A layout that was lost starts again at the same version.
    memory.saved_layout =
        memory.saved_layout.filter(|it| Some(*it) == due && !layout_file::awaits_save(&observation.garage));
    let Some((id, _)) = due.filter(|_| memory.saved_layout.is_none()) else { return Ok(()) };
    let endpoints = load::endpoints(&observation.kubernetes, &memory.pool);
    let Some(endpoint) = endpoints.iter().find(|it| it.node == Some(id)) else { return Ok(()) };
    shared.context.may_write()?;
    match shared.context.http.client(endpoint).save_layout().await {
        Ok(()) => memory.saved_layout = due,
        Err(error) => tracing::warn!(node = id.short(), %error, "the layout could not be saved again"),
    }
    Ok(())
}
