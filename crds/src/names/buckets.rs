//! Finalizers, annotations and labels of buckets and keys.

/// The finalizer of a GarageBucket.
pub const BUCKET_FINALIZER: &str = "garagebucket.garage.rajsingh.info/finalizer";
/// The finalizer of a GarageKey.
pub const KEY_FINALIZER: &str = "garagekey.garage.rajsingh.info/finalizer";

/// Annotation: `true` applies the spec of an object that another operator left, although Garage differs.
pub const ACCEPT_DRIFT: &str = "garage.rajsingh.info/accept-drift";
/// Annotation of a GarageCluster, followed by the start of an ID: the object that may adopt this bucket or key.
pub const ADOPT: &str = "garage.rajsingh.info/adopt-";
/// Annotation of a GarageCluster: the code of the incident after which missing buckets and keys are created again.
pub const RECREATE_MISSING: &str = "garage.rajsingh.info/recreate-missing";
/// Annotation: `true` creates a key although Garage has an unmanaged one of the same name.
pub const NEW_KEY: &str = "garage.rajsingh.info/new-key";
/// Annotation: `true` destroys a key as soon as its object is deleted.
pub const DESTROY_ON_DELETE: &str = "garage.rajsingh.info/destroy-on-delete";
/// Annotation: removes the incomplete uploads of a bucket once.
pub const CLEANUP_UPLOADS: &str = "garage.rajsingh.info/cleanup-mpu";
/// Annotation: the minimum age of those uploads.
pub const CLEANUP_OLDER_THAN: &str = "garage.rajsingh.info/cleanup-mpu-older-than";
/// Annotation: the last cleanup that a manifest has requested, and that is done.
pub const CLEANUP_DONE: &str = "garage.rajsingh.info/cleanup-mpu-done";
/// Annotation: the revision of a key, if its spec has since stopped asking for it.
pub const USED_REVISION: &str = "garage.rajsingh.info/used-revision";
/// Annotation: changes a derived key after Garage has deleted the previous one.
pub const REPLACEMENT_NONCE: &str = "garage.rajsingh.info/key-replacement-nonce";
/// Annotation: the access key ID that was imported.
pub const RESOLVED_IMPORT: &str = "garage.rajsingh.info/resolved-import-access-key-id";
/// Annotation of a generated Secret: the labels and annotations that came from the template.
pub const TEMPLATE_KEYS: &str = "garage.rajsingh.info/secret-template-keys";
/// Annotation of a record: the namespace and name of its object.
pub const RECORD_OF: &str = "garage.rajsingh.info/record-of";

/// Label: the object belongs to a COSI driver.
pub const COSI_MANAGED: &str = "garage.rajsingh.info/cosi-managed";
/// Label of a generated Secret: the name of its GarageKey.
pub const KEY: &str = "garage.rajsingh.info/key";
/// Label of a generated Secret: the UID of its GarageKey.
pub const SECRET_OWNER: &str = "garage.rajsingh.info/generated-key-secret-owner";
/// Label of the copy of imported credentials.
pub const IMPORT_SNAPSHOT: &str = "garage.rajsingh.info/key-import-snapshot";
/// Label of a Secret: `true` allows a GarageKey to import, and so to show, any of its entries as an access key ID.
pub const IMPORTABLE: &str = "garage.rajsingh.info/importable";
/// Label of the operator's record of a bucket or key: the kind of its object.
pub const RECORD: &str = "garage.rajsingh.info/record";
