#include "cli/common/outdated.h"

#include <stdio.h>

static const char *text_in(const json_t *entry, const char *name)
{
    return json_string_value(json_object_get(entry, name));
}

static void add_name(struct bytes *names, const char *name)
{
    char word[MAP_LAMBDA_NAME_BYTES_MAX + 4];
    (void)snprintf(word, sizeof(word), " %s,", name != NULL ? name : "");
    if (strstr(cli_text(names), word) == NULL)
        cli_must_status(bytes_printf(names, "%s", word));
}

void cli_tell_outdated(const struct cli_common *common, const json_t *list)
{
    struct bytes names = {0};
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *each = json_array_get(list, i), *later = json_object_get(each, "later_stages");
        if (json_object_get(each, OUTDATED_UNKNOWN) != NULL) {
            cli_complain(common, "this may outdate lambdas that read the results of %s: %s",
                         text_in(each, "lambda") ?: "", text_in(each, "obstacle") ?: "");
            continue;
        }
        if (text_in(each, "command") == NULL) {
            cli_complain(common, "this outdates results of %s, which cannot be replaced: %s",
                         text_in(each, "lambda") ?: "", text_in(each, "obstacle") ?: "");
            continue;
        }
        add_name(&names, text_in(each, "lambda"));
        for (size_t k = 0; k < json_array_size(later); k++)
            add_name(&names, json_string_value(json_array_get(later, k)));
    }
    if (names.size > 0)
        cli_complain(common, "this outdates results of%.*s; to recompute them, run in this order:", (int)names.size - 1,
                     cli_text(&names));
    for (size_t i = 0; i < json_array_size(list); i++)
        if (text_in(json_array_get(list, i), "command") != NULL)
            cli_printf(stderr, "  %s\n", text_in(json_array_get(list, i), "command"));
    bytes_free(&names);
}

void cli_merge_outdated(json_t **all, const json_t *response)
{
    if (!replace_merge(all, json_object_get(response, OUTDATED)))
        cli_must(NULL);
}
