//! The admin token of a site whose spec names none (N167). It is then copied like any other source.

use holdfast_crds::names::annotation::cluster::STATIC_CREDENTIALS_SOURCES;
use holdfast_crds::stored::TOKEN_REQUIRED;
use serde_json::{Map, json};

use super::secret_data::{of_deleted_cluster, secret_object};
use crate::act::Action;
use crate::observe::KubernetesView;
use crate::site::desired::model::{SecretKey, Site};
use crate::site::render::labels;

/// Where the site's admin token is.
pub(super) fn source(site: &Site) -> SecretKey {
    let generated = || SecretKey { name: site.id.generated_admin_token(), key: "admin-token".to_owned() };
    site.secrets.admin_token.clone().unwrap_or_else(generated)
}

/// The creation of the Secret, if that is due. The error says why the site has no token.
pub(crate) fn plan(site: &Site, view: &KubernetesView, entropy: &[u8; 32]) -> Result<Option<Action>, String> {
    if site.secrets.admin_token.is_some() {
        return Ok(None);
    }
    let SecretKey { name, key } = source(site);
    // A token that the site has replaced with its own must not return.
    let is_current =
        view.cluster.annotation(STATIC_CREDENTIALS_SOURCES).is_none_or(|sources| sources.contains(&name));
    if let Some(secret) = view.secrets.get(&name).filter(|_| is_current) {
        return of_deleted_cluster(&site.id, secret).map_or(Ok(None), Err);
    }
    if !view.cluster.may_generate_admin_token() {
        return Err(format!(
            "{TOKEN_REQUIRED}, because the operator generates a token only for a new site; name a Secret with the token there"
        ));
    }
    let mut secret = secret_object(
        &site.id,
        &name,
        &labels::cluster(&site.id),
        &Map::new(),
        &json!({ key: hex::encode(entropy) }),
    );
    // An administrator changes the token by editing it.
    secret.value["immutable"] = false.into();
    Ok(Some(Action::Create(secret)))
}
