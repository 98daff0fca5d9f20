# The destination of an off-site copy: see docs/src/off-site-copies.md. Fill it in, and add these lines to the spec of the GarageCluster:
#
#   offSiteCopy:
#     secretName: off-site-copy
apiVersion: v1
kind: Secret
metadata:
  name: off-site-copy
  namespace: objects
stringData:
  # Keep this text outside the site too. Without it, nobody can read the copy.
  rclone.conf: |
    # Any remote of rclone.
    [destination]
    type = s3
    provider = Other
    endpoint = CHANGE-ME-URL
    region = CHANGE-ME-REGION
    access_key_id = CHANGE-ME-KEY-ID
    secret_access_key = CHANGE-ME-SECRET-KEY
    no_check_bucket = true

    # The directory of the copy. For no encryption, set the type to alias and remove the password.
    [copy]
    type = crypt
    remote = destination:CHANGE-ME-BUCKET/site-a
    # The output of: openssl rand -hex 32 | rclone obscure -
    password = CHANGE-ME-PASSWORD
