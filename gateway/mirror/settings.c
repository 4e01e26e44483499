/* A mirror's options: reading them, and the filters that they make. */
#include "core/base/pattern.h"
#include "core/base/text.h"
#include "gateway/mirror/mirror__.h"
#include "gateway/text/parse.h"
#include "protocol/text/size.h"

#define DAY_NS            (86400 * NS_PER_S)
#define SIZE_MAX_BYTES    (UINT64_C(1) << 53)
#define BANDWIDTH_MIN     8000u
#define OPTIONS_BYTES_MAX 8192u

struct bounds {
    uint64_t low, high;
    const char *text;
};

static bool read_duration(struct local_store *store, const char *name, const json_t *value, struct bounds bounds,
                          uint64_t *out)
{
    return (json_is_string(value) && parse_duration(json_string_value(value), bounds.high, out) &&
            *out >= bounds.low) ||
           local__fail(store, SLUICE_INVALID, "%s must be a whole number with the unit ms, s, m, h, d, w or y, from %s",
                       name, bounds.text);
}

static bool read_size(struct local_store *store, const char *name, const json_t *value, uint64_t low, uint64_t *out)
{
    *out = (uint64_t)json_integer_value(value);
    bool read = json_is_integer(value) ||
                (json_is_string(value) && size_parse(json_string_value(value), json_string_length(value), out));
    return (read && *out >= low && *out <= SIZE_MAX_BYTES) ||
           local__fail(store, SLUICE_INVALID, "%s is " SIZE_EXPECTED ", from %llu bytes to 8PiB", name,
                       (unsigned long long)low);
}

static bool read_bandwidth(struct local_store *store, const json_t *value, const char *text, uint64_t *out)
{
    const char *slash = strchr(text, '/');
    if (strchr(text, 'b') != NULL)
        return local__fail(store, SLUICE_INVALID, "bandwidth is in bytes a second, not bits: 1MB is 8 Mbit/s");
    json_auto_t *amount = slash != NULL && strcmp(slash, "/s") == 0 ? json_stringn(text, (size_t)(slash - text)) : NULL;
    return read_size(store, "bandwidth", amount != NULL ? amount : value, BANDWIDTH_MIN, out);
}

static bool read_labels(struct local_store *store, const json_t *list, struct sluice_labels *out)
{
    const char *why = json_is_array(list) ? NULL : "expected a list of requirements, such as [\"cow=2716\"]";
    for (size_t i = 0; why == NULL && i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i);
        why =
            sluice_label_filter_add(out, json_is_string(item) ? json_string_value(item) : "", json_string_length(item));
    }
    return why == NULL || local__fail(store, SLUICE_INVALID, "label: %s", why);
}

static bool read_glob(struct local_store *store, const char *text, struct pattern **out)
{
    char error[256] = "expected a pattern such as farm/*/temp";
    text += text[0] == '/';
    return (text[0] != '\0' && text[strlen(text) - 1] != '/' &&
            pattern_compile(WIRE_PATTERN_GLOB, text, strlen(text), out, error, sizeof(error)) == SLUICE_OK) ||
           local__fail(store, SLUICE_INVALID, "glob: %s", error);
}

static bool read_option(struct local_store *store, const char *name, const json_t *value, struct settings *out)
{
    const char *text = json_is_string(value) ? json_string_value(value) : "";
    if (strcmp(name, "every") == 0)
        return read_duration(store, name, value, (struct bounds){10 * NS_PER_MS, DAY_NS, "10ms to 1d"}, &out->every_ns);
    if (strcmp(name, "heartbeat") == 0)
        return read_duration(store, name, value, (struct bounds){100 * NS_PER_MS, DAY_NS / 24, "100ms to 1h"},
                             &out->heartbeat_ns);
    if (strcmp(name, "hold_age") == 0)
        return read_duration(store, name, value, (struct bounds){0, 3650 * DAY_NS, "0s to 3650d"}, &out->hold_ns);
    if (strcmp(name, "hold_bytes") == 0)
        return read_size(store, name, value, 0, &out->hold_bytes);
    if (strcmp(name, "bandwidth") == 0)
        return read_bandwidth(store, value, text, &out->bandwidth);
    if (strcmp(name, "max_size") == 0) {
        bool good = read_size(store, name, value, 0, &out->filter.size_end);
        out->filter.size_end++;
        return good;
    }
    if (strcmp(name, "label") == 0)
        return read_labels(store, value, &out->labels);
    if (strcmp(name, "glob") == 0)
        return read_glob(store, text, &out->glob);
    if (strcmp(name, "content_type") == 0) {
        out->filter.content_type = text;
        out->filter.content_type_size = strlen(text);
        return sluice_filter_error(&out->filter) == NULL ||
               local__fail(store, SLUICE_INVALID, "content_type must be a media type such as image/jpeg or image/*");
    }
    if (strcmp(name, "events") == 0) {
        out->filter.no_deletes = true;
        return strcmp(text, "put") == 0 || local__fail(store, SLUICE_INVALID, "events must be put, or null for all");
    }
    if (strcmp(name, "one_in") == 0) {
        out->one_in = (uint64_t)json_integer_value(value);
        return (out->one_in >= 1 && out->one_in <= 1000000) ||
               local__fail(store, SLUICE_INVALID, "one_in must be a whole number from 1 to 1000000");
    }
    if (strcmp(name, "history") == 0) {
        out->no_history = json_is_false(value);
        return json_is_boolean(value) || local__fail(store, SLUICE_INVALID, "history must be true or false");
    }
    return local__fail(store, SLUICE_INVALID, "a mirror has no option \"%.60s\"", name);
}

bool settings__read(struct local_store *store, json_t *options, struct settings *out)
{
    *out = (struct settings){.heartbeat_ns = NS_PER_S, .hold_ns = HOLD_NS_DEFAULT, .hold_bytes = HOLD_BYTES_DEFAULT};
    bool good = (json_is_object(options) && json_dumpb(options, NULL, 0, JSON_COMPACT) <= OPTIONS_BYTES_MAX) ||
                local__fail(store, SLUICE_INVALID, "a mirror's options are a JSON object of at most 8 KiB");
    for (void *each = json_object_iter(options); good && each != NULL; each = json_object_iter_next(options, each))
        good = read_option(store, json_object_iter_key(each), json_object_iter_value(each), out);
    if (!good)
        settings__free(out);
    return good;
}

void settings__free(struct settings *self)
{
    if (self->glob != NULL)
        pattern_destroy(self->glob);
    self->glob = NULL;
}

bool settings__has_key(const struct settings *self, const struct sluice_object *object)
{
    return self->glob == NULL || pattern_match(self->glob, object->key, object->key_size);
}

bool settings__accept(const struct settings *self, const struct sluice_object *object)
{
    if (!settings__has_key(self, object) || !sluice_filter_wants(&self->filter, object->deleted, object->size,
                                                                 object->content_type, object->content_type_size))
        return false;
    return object->deleted ||
           sluice_labels_match(self->labels.text, self->labels.size, object->labels, object->labels_size);
}

bool settings__select(const struct settings *self, const struct sluice_object *object)
{
    return settings__accept(self, object) &&
           (object->deleted || self->one_in == 0 ||
            (map_key_place(object->key, object->key_size) + object->version) % self->one_in == 0);
}

bool settings__prefix(struct local_store *store, const json_t *object, const char *name, char out[PREFIX_BYTES])
{
    const char *text = member_text(object, name);
    text += text[0] == '/';
    size_t size = strlen(text);
    size -= size > 0 && text[size - 1] == '/';
    if (size == 0 || size > MIRROR_PREFIX_BYTES_MAX)
        return local__fail(store, SLUICE_INVALID,
                           "%s must be a folder such as farm/, of at most %u bytes, and not the root", name,
                           MIRROR_PREFIX_BYTES_MAX);
    if (strchr(text, '*') != NULL)
        return local__fail(store, SLUICE_INVALID, "%s must be a folder, without *; select keys with --glob", name);
    (void)snprintf(out, PREFIX_BYTES, "%.*s/", (int)size, text);
    const char *why =
        wire_key_internal(out, size + 1) ? "keys below _sluice/ cannot be mirrored" : text_key_error(text, size);
    return why == NULL || local__fail(store, SLUICE_INVALID, "%s: %s", name, why);
}
