#include "protocol/lambda/graph/stages.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "protocol/lambda/window.h"
#include "protocol/wire.h"

bool stages_copy_learned(json_t *to, const json_t *from)
{
    static const char *const members[] = {STAGES_LEARNED};
    bool good = to != NULL;
    for (size_t i = 0; good && i < sizeof(members) / sizeof(members[0]); i++) {
        json_t *value = json_object_get(from, members[i]);
        good = value == NULL || json_object_set(to, members[i], value) == 0;
    }
    return good;
}

/* --- Outputs --- */

static bool begins(const char *text, size_t size, const json_t *start)
{
    return json_string_length(start) <= size && memcmp(text, json_string_value(start), json_string_length(start)) == 0;
}

bool outputs_cover(const json_t *outputs, const char *key, size_t size)
{
    for (size_t i = 0; i < json_array_size(outputs); i++)
        if (begins(key, size, json_array_get(outputs, i)))
            return true;
    return false;
}

/* Takes `entry`, which replaces the entries that it covers. */
static bool insert(json_t *outputs, json_t *entry)
{
    size_t at = 0;
    if (entry == NULL)
        return false;
    while (at < json_array_size(outputs) &&
           strcmp(json_string_value(json_array_get(outputs, at)), json_string_value(entry)) < 0)
        at++;
    if (json_array_insert_new(outputs, at, entry) != 0)
        return false;
    for (const json_t *next; (next = json_array_get(outputs, at + 1)) != NULL &&
                             begins(json_string_value(next), json_string_length(next), entry);)
        (void)json_array_remove(outputs, at + 1);
    return true;
}

/* Their common folder, or without one the characters that they share. */
static size_t common_size(const char *left, const char *right)
{
    size_t size = 0, folder = 0;
    for (; left[size] != '\0' && left[size] == right[size]; size++)
        folder = left[size] == '/' ? size + 1 : folder;
    while (size > 0 && ((unsigned char)left[size] & 0xc0U) == 0x80U)
        size--;
    return folder != 0 ? folder : size;
}

bool outputs_add(json_t **outputs, const char *key, size_t size)
{
    if (outputs_cover(*outputs, key, size))
        return true;
    if (*outputs == NULL)
        *outputs = json_array();
    if (!insert(*outputs, json_stringn(key, size)))
        return false;
    if (json_array_size(*outputs) <= STAGES_OUTPUTS_MAX)
        return true;
    const char *best = "";
    size_t best_size = 0;
    for (size_t i = 1; i < json_array_size(*outputs); i++) {
        const char *text = json_string_value(json_array_get(*outputs, i));
        const size_t common = common_size(text, json_string_value(json_array_get(*outputs, i - 1)));
        best = common > best_size ? text : best;
        best_size = MAX(best_size, common);
    }
    return insert(*outputs, json_stringn(best, best_size));
}

bool outputs_add_all(json_t **outputs, const json_t *more)
{
    for (size_t i = 0; i < json_array_size(more); i++)
        if (!outputs_add(outputs, json_string_value(json_array_get(more, i)),
                         json_string_length(json_array_get(more, i))))
            return false;
    return true;
}

bool outputs_overlap(const json_t *outputs, const char *start, size_t size)
{
    for (size_t i = 0; i < json_array_size(outputs); i++) {
        const json_t *entry = json_array_get(outputs, i);
        if (memcmp(json_string_value(entry), start, MIN(size, json_string_length(entry))) == 0)
            return true;
    }
    return false;
}

static bool is_output(const json_t *entry)
{
    return json_is_string(entry) && json_string_length(entry) <= WIRE_KEY_BYTES_MAX;
}

bool outputs_valid(const json_t *outputs)
{
    bool valid = json_is_array(outputs) && json_array_size(outputs) <= STAGES_OUTPUTS_MAX + 1;
    for (size_t i = 0; valid && i < json_array_size(outputs); i++)
        valid = is_output(json_array_get(outputs, i));
    return valid;
}

/* --- Their times --- */

static json_t *output_at(const json_t *times, size_t index)
{
    return json_array_get(json_array_get(times, index), 0);
}

static uint64_t time_at(const json_t *times, size_t index)
{
    return strtoull(json_string_value(json_array_get(json_array_get(times, index), 1)), NULL, 10);
}

static bool has_time(const json_t *times, const json_t *output)
{
    for (size_t i = 0; i < json_array_size(times); i++)
        if (json_equal(output_at(times, i), output))
            return true;
    return false;
}

static bool is_current(const json_t *outputs, const json_t *output)
{
    for (size_t i = 0; i < json_array_size(outputs); i++)
        if (json_equal(json_array_get(outputs, i), output))
            return true;
    return false;
}

bool output_times_valid(const json_t *times)
{
    bool valid = json_is_array(times) && json_array_size(times) <= STAGES_TIMES_MAX;
    for (size_t i = 0; valid && i < json_array_size(times); i++) {
        const char *time = json_string_value(json_array_get(json_array_get(times, i), 1));
        valid = json_array_size(json_array_get(times, i)) == 2 && is_output(output_at(times, i)) && time != NULL &&
                time[0] != '\0' && strlen(time) <= 19 && time[strspn(time, "0123456789")] == '\0';
    }
    return valid;
}

/* An output that a merge has replaced stays while there is room, because it shows what was known before the merge. */
bool output_times_stamp(struct map_lambda *lambda, uint64_t time)
{
    for (size_t i = 0; i < json_array_size(lambda->outputs); i++) {
        const json_t *output = json_array_get(lambda->outputs, i);
        if (has_time(lambda->output_times, output))
            continue;
        if (lambda->output_times == NULL)
            lambda->output_times = json_array();
        json_t *pair = json_pack("[o, o]", json_deep_copy(output), json_sprintf("%" PRIu64, time));
        if (json_array_append_new(lambda->output_times, pair) != 0)
            return false;
    }
    for (size_t i = json_array_size(lambda->output_times);
         i-- > 0 && json_array_size(lambda->output_times) > STAGES_TIMES_MAX;)
        if (!is_current(lambda->outputs, output_at(lambda->output_times, i)))
            (void)json_array_remove(lambda->output_times, i);
    return true;
}

uint64_t output_times_last(const struct map_lambda *lambda)
{
    uint64_t last = 0;
    for (size_t i = 0; i < json_array_size(lambda->output_times); i++)
        last = MAX(last, time_at(lambda->output_times, i));
    return last;
}

/* --- Edges --- */

static size_t regex_start(const char *pattern)
{
    size_t size = strchr(pattern, '|') != NULL ? 0 : strcspn(pattern, "\\.[](){}*+?^$");
    if (size > 0 && pattern[size] != '\0' && strchr("*?{", pattern[size]) != NULL) /* the last character is optional */
        do
            size--;
        while (size > 0 && ((unsigned char)pattern[size] & 0xc0U) == 0x80U);
    return size;
}

size_t stages_watch_start(const struct map_watch *watch)
{
    switch (watch->kind) {
    case WIRE_PATTERN_KEY:
    case WIRE_PATTERN_PREFIX:
        return strlen(watch->pattern);
    case WIRE_PATTERN_GLOB:
        return strcspn(watch->pattern, "\\*?[");
    case WIRE_PATTERN_REGEX:
        return regex_start(watch->pattern);
    default:
        return SIZE_MAX;
    }
}

bool stages_has_windows(const struct map_lambda *lambda)
{
    for (size_t i = 0; i < lambda->watch_count; i++)
        if (window_read(&lambda->watches[i], &(struct window){}))
            return true;
    return lambda->canary != NULL && stages_has_windows(lambda->canary);
}

bool stages_waits(const struct map_lambda *lambda)
{
    return stages_has_windows(lambda) || lambda->options.wait_for[0] != '\0' ||
           (lambda->canary != NULL && stages_waits(lambda->canary));
}

/* A lambda that skips events has no results for most of them. */
bool stages_follows(const struct map_lambda *lambda)
{
    for (size_t i = 0; i < lambda->watch_count; i++)
        if (map_watch_is_fan_in(lambda->watches[i].kind, lambda->watches[i].pattern))
            return false;
    return lambda->options.limits.network == 0 && strcmp(map_lambda_order(lambda), "latest") != 0;
}

bool stages_writes(const struct map_lambda *lambda, const char *start, size_t size)
{
    const json_t *permitted = json_object_get(lambda->permissions, "write");
    if (outputs_overlap(lambda->outputs, start, size))
        return true;
    bool only_there = json_array_size(permitted) > 0;
    for (size_t i = 0; only_there && i < json_array_size(permitted); i++)
        only_there = strncmp(json_string_value(json_array_get(permitted, i)), start, size) == 0;
    return only_there;
}

bool stages_triggers(const struct map_lambda *writer, const struct map_lambda *reader)
{
    for (size_t i = 0; i < reader->watch_count; i++) {
        const size_t size = stages_watch_start(&reader->watches[i]);
        if (size != SIZE_MAX && stages_writes(writer, reader->watches[i].pattern, size))
            return true;
    }
    return reader->canary != NULL && stages_triggers(writer, reader->canary);
}

bool stages_joins(const struct map_lambda *writer, const struct map_lambda *reader)
{
    for (const char *prefix = reader->options.wait_for; *prefix != '\0'; prefix = wait_for_next(prefix))
        if (stages_writes(writer, prefix, wait_for_size(prefix)))
            return true;
    return reader->canary != NULL && stages_joins(writer, reader->canary);
}

bool stages_reaches(const struct map *map, const struct map_lambda *writer, const struct map_lambda *reader)
{
    const struct map_lambda *found[STAGES_LAMBDAS_MAX + 1] = {writer};
    bool seen[STAGES_LAMBDAS_MAX] = {false};
    for (size_t done = 0, count = 1; done < count; done++)
        for (size_t i = 0; i < MIN(map->lambda_count, STAGES_LAMBDAS_MAX); i++) {
            const struct map_lambda *next = &map->lambdas[i];
            if (seen[i] || !(stages_triggers(found[done], next) || stages_joins(found[done], next)))
                continue;
            if (next == reader)
                return true;
            seen[i] = true;
            found[count++] = next;
        }
    return false;
}

bool stages_awaits(const struct map *map, const struct map_lambda *reader, const struct map_lambda *writer)
{
    if (reader == writer || !stages_waits(reader))
        return false;
    bool awaits = stages_joins(writer, reader) || (stages_has_windows(reader) && stages_reaches(map, writer, reader));
    for (const struct map_lambda *each = map->lambdas; !awaits && each < map->lambdas + map->lambda_count; each++)
        awaits = each != reader && stages_joins(each, reader) && stages_reaches(map, writer, each);
    return awaits;
}
