/* The pins of a backfill. A dry run does not resolve them, since the file may declare their objects. */
#include <errno.h>

#include "cli/apply/site.h"
#include "cli/remote/remote.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/options/permissions.h"

/* Returns an errno value. Version 0 is the latest. */
static int find_version(const struct site *site, struct remote *remote, const char *key, uint64_t version)
{
    const struct site_entry *declared = site_find(site, &site_objects, key);
    struct remote_object latest = {0}, numbered = {0};
    int error = remote_stat(remote, key, 0, 0, &latest);
    if (error != 0 && error != ENOENT && error != ESTALE)
        return error;
    if (declared != NULL && site_changes(declared) && (version == 0 || version == latest.version + 1))
        error = 0;
    else if (version != 0)
        error = remote_stat(remote, key, 0, version, &numbered);
    remote_object_free(&numbered);
    remote_object_free(&latest);
    return error;
}

int site_check_pins(struct site *self, const json_t *manifest, const json_t *permissions)
{
    char why[LAMBDA_PINS_ERROR_BYTES]; /* the dry run has refused malformed pins */
    json_auto_t *pins = lambda_pins_read(json_object_get(manifest, LAMBDA_PINS), why);
    struct remote remote = {.common = &self->common};
    const char *key;
    json_t *version;
    json_object_foreach(pins, key, version)
    {
        char scratch[CLI_NUMBER_BYTES];
        const bool allowed = permissions_allow(permissions, PERMISSION_READ, key, strlen(key));
        const int error = allowed ? find_version(self, &remote, key, (uint64_t)json_integer_value(version)) : EACCES;
        if (error == 0)
            continue;
        cli_complain(&self->common, "\"pins\": cannot pin %s@%s: %s", key, cli_member(pins, key, scratch),
                     !allowed                             ? "the lambda may not read that key"
                     : error == ENOENT || error == ESTALE ? "it is neither in this file nor in the store"
                                                          : "it cannot be read");
        return remote.down ? CLI_UNAVAILABLE : CLI_ERROR;
    }
    return CLI_OK;
}
