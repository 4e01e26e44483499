/* Previews. Each entry needs the role that its change would need. */
#include "protocol/map/preview.h"

#include <stdlib.h>
#include <string.h>

#include "client/admin/deploy.h"
#include "core/base/text.h"
#include "gateway/service/admin/handlers__.h"

static bool is_entry(json_t *entry)
{
    static const char *const kinds[] = {"quota", "pool", "object", "lambda", "graph"};
    const char *kind = NULL, *name = NULL;
    if (json_unpack(entry, "{s:s, s:s, s:{} !}", "kind", &kind, "name", &name, "value") != 0)
        return false;
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
        if (strcmp(kind, kinds[i]) == 0)
            return true;
    return false;
}

static bool check_form(struct service_call *call, const json_t *document, const json_t *entries)
{
    if (!json_is_array(entries) || json_array_size(entries) > PREVIEW_ENTRIES_MAX || json_object_size(document) > 1)
        return service_refuse(call, SLUICE_INVALID, "a preview has only \"entries\", a list of at most %u",
                              PREVIEW_ENTRIES_MAX);
    for (size_t i = 0; i < json_array_size(entries); i++)
        if (!is_entry(json_array_get(entries, i)))
            return service_refuse(call, SLUICE_INVALID,
                                  "entries[%zu] must have a kind (quota, pool, object, lambda or graph), a name, and a "
                                  "JSON object as its value",
                                  i);
    return true;
}

/* Why the entry is invalid or not permitted; NULL: it is neither. */
static const char *entry_error(const struct service_call *call, json_t *entry)
{
    const char *kind = json_string_value(json_object_get(entry, "kind")),
               *name = json_string_value(json_object_get(entry, "name")), *why = NULL;
    const bool pool = strcmp(kind, "pool") == 0;
    const size_t size = strlen(name);
    const char *slash = strrchr(name, '/');
    if (strcmp(kind, "lambda") == 0 || strcmp(kind, "graph") == 0)
        return NULL;
    if ((size > 0 || !pool) && text_key_error(name, size) != NULL)
        return text_key_error(name, size);
    if (auth_internal(name, size))
        return "keys below _sluice/ are reserved for the store";
    if (pool)
        return auth_pool(call->subject, AUTH_ADMIN, name, size, &why) == SLUICE_OK ? NULL : why;
    if (strcmp(kind, "object") == 0)
        return auth_key(call->subject, AUTH_WRITE, name, size, &why) == SLUICE_OK ? NULL : why;
    return auth_pool(call->subject, AUTH_ADMIN, name, slash != NULL ? (size_t)(slash - name) : 0, &why) == SLUICE_OK
               ? NULL
               : "a quota needs the admin role for a prefix above its own";
}

static void refuse_entry(struct service_call *call, size_t index, const char *detail)
{
    json_auto_t *document = json_pack("{s:I, s:s}", "refused", (json_int_t)index, "detail", detail);
    char *text = json_dumps(document, JSON_COMPACT);
    if (text != NULL) {
        service_succeed(call, text);
    } else {
        (void)service_no_memory(call);
        service_fail(call, HANDLER_DONE(call));
    }
    free(text);
}

void preview__run(struct service_call *call)
{
    const char *text = service_text(call, "preview");
    json_auto_t *document = service_object(call, "a preview", text, strlen(text));
    json_t *entries = json_object_get(document, "entries");
    if (document == NULL || !check_form(call, document, entries)) {
        service_fail(call, HANDLER_DONE(call));
        return;
    }
    for (size_t i = 0; i < json_array_size(entries); i++) {
        const char *error = entry_error(call, json_array_get(entries, i));
        if (error != NULL) {
            refuse_entry(call, i, error);
            return;
        }
    }
    sluice__preview(HANDLER_CLIENT(call), entries, HANDLER_DONE(call));
}
