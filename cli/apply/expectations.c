/* The section "expectations". */
#include <string.h>

#include "cli/apply/site.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "protocol/input.h"

static void set_every(json_t *object, uint64_t ms)
{
    char text[DURATION_TEXT_BYTES];
    duration_format(ms * NS_PER_MS, text);
    json_object_set_new(object, "every", cli_must(json_string(text)));
}

static int read_every(struct site_entry *entry)
{
    const char *text = site_text(entry->fields, "every");
    const uint64_t ms = text != NULL ? input_every_parse(text) : 0;
    if (ms == 0)
        return site_error(entry->fields, "every", "every must be " INPUT_EVERY_EXPECTED);
    if (entry->name[0] == '\0')
        return site_error(entry->fields, "every",
                          "every would make all keys sensors; give it for a prefix other than /");
    set_every(entry->wanted, ms);
    return CLI_OK;
}

static int read_notify(struct site_entry *entry)
{
    const char *text = site_text(entry->fields, "notify");
    text = text != NULL ? text + (text[0] == '/') : "";
    if (strchr(text, '@') != NULL && strchr(text, '/') == NULL)
        return site_error(
            entry->fields, "notify",
            "notify is a prefix such as notices/, not an address; a lambda can send on what arrives there");
    size_t size = strlen(text);
    size -= size > 0 && text[size - 1] == '/';
    if (text_key_error(text, size) != NULL || size > INPUT_NOTIFY_BYTES_MAX ||
        text_prefix_holds("_sluice", strlen("_sluice"), text, strlen(text)))
        return site_error(entry->fields, "notify", "notify must be a prefix of up to %d bytes, such as notices/",
                          INPUT_NOTIFY_BYTES_MAX);
    json_object_set_new(entry->wanted, "notify", cli_must(json_sprintf("%.*s/", (int)size, text)));
    return CLI_OK;
}

static int read_expectation(struct site *site, struct site_entry *entry)
{
    (void)site;
    int code = site_allow(entry->fields, "every, notify");
    entry->wanted = cli_must(json_object());
    if (json_object_size(entry->fields) == 0)
        return site_error(NULL, NULL, "an expectation needs every, notify or both");
    if (json_object_get(entry->fields, "every") != NULL && read_every(entry) != CLI_OK)
        code = CLI_ERROR;
    if (json_object_get(entry->fields, "notify") != NULL && read_notify(entry) != CLI_OK)
        code = CLI_ERROR;
    return code;
}

static int inspect_expectation(struct site *site, struct site_entry *entry)
{
    json_auto_t *current = cli_must(json_object());
    const int code = site_request(site, "GET", "expectations", entry->name, NULL, &entry->current);
    const json_t *every_ms = json_object_get(entry->current, "every_ms");
    if (every_ms != NULL)
        set_every(current, (uint64_t)json_integer_value(every_ms));
    json_object_set(current, "notify", json_object_get(entry->current, "notify"));
    site_compare(entry, "", current, entry->wanted);
    const char *omitted = json_object_get(entry->wanted, "every") == NULL ? "every" : "notify";
    if (json_object_get(entry->wanted, omitted) == NULL && json_object_get(current, omitted) != NULL)
        json_object_set_new(entry->wanted, "reset", cli_must(json_pack("[s]", omitted)));
    return code;
}

static int apply_expectation(struct site *site, struct site_entry *entry)
{
    return site_request(site, "PUT", "expectations", entry->name, entry->wanted, NULL);
}

const struct site_section site_expectations = {.name = "expectations",
                                               .kind = "expectation",
                                               .is_path = true,
                                               .read = read_expectation,
                                               .inspect = inspect_expectation,
                                               .apply = apply_expectation};
