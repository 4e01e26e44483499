#include "gateway/http/old_export.h"

#include <string.h>

#include "protocol/backdated.h"
#include "protocol/corrections.h"

/* The only other command that streams a history, `sluice replay`, always sets a limit. */
bool old_export__sent(struct request *request)
{
    const char *agent = MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, "User-Agent");
    return agent != NULL && strcmp(agent, "sluice/0.1.0") == 0 && service_number(&request->call, "limit") == 0;
}

bool old_export__omits(const struct sluice_object *version)
{
    return labels_have(version->labels, version->labels_size, SUPERSEDED_LABEL);
}

/* A key with a backdated or omitted version maps to [the number that a restatement would have next, or 0; holes]. */
bool old_export__renumber(json_t **keys, struct sluice_object *version)
{
    const bool backdated = labels_backdated(version->labels, version->labels_size);
    const json_t *state = json_object_getn(*keys, version->key, version->key_size);
    if (state == NULL && !backdated && !old_export__omits(version))
        return true;
    const json_int_t number = (json_int_t)version->version, hidden = json_integer_value(json_array_get(state, 0));
    const json_int_t holes = json_integer_value(json_array_get(state, 1)) + (hidden != 0 && number == hidden + 1) +
                             old_export__omits(version);
    version->version -= (uint64_t)holes;
    if (*keys == NULL)
        *keys = json_object();
    return json_object_setn_new_nocheck(*keys, version->key, version->key_size,
                                        json_pack("[I, I]", backdated ? number + 1 : 0, holes)) == 0;
}
