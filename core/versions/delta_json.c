/* JSON merge patch (RFC 7396) on the text itself: nothing is turned into numbers or maps and back, so what the patch
 * does not name stays byte for byte, and no library's way of writing numbers decides what an object is.
 *
 * A text is read once (RFC 8259), and the members of its objects are noted in the order of the text, each with where
 * its own members end. What lies in arrays is checked and not noted: a merge patch replaces arrays whole. */
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/base/text.h"
#include "core/versions/delta.h"
#include "core/versions/memory.h"
#include "protocol/text/json_parse.h"

struct member {
    uint32_t name, name_end; /* with the quotation marks */
    uint32_t value, value_end;
    uint32_t after; /* the next member of the same object: those between are its value's own */
};

struct document {
    const char *text;
    size_t size;
    struct json_parser parser;
    struct member *members; /* [0] is the whole text; NULL: nothing is noted */
    uint32_t count, capacity;
    bool out_of_memory;
};

static bool reserve_member(struct document *self)
{
    if (self->count < self->capacity)
        return true;
    uint32_t capacity = self->capacity == 0 ? 16 : self->capacity * 2;
    struct member *grown = memory__reallocate(self->members, capacity * sizeof(*grown));
    self->out_of_memory = grown == NULL;
    if (grown == NULL)
        return false;
    self->members = grown;
    self->capacity = capacity;
    return true;
}

/* Passes a value, and notes it and the members in it. */
static const char *note_value(struct document *self, struct json_text name, const char *at, size_t depth)
{
    struct json_parser *parser = &self->parser;
    struct json_items items;
    if (!reserve_member(self))
        return NULL;
    const uint32_t number = self->count++;
    if (at < parser->end && *at == '{')
        for (bool more = json_items_first(parser, at, depth, &items); more; more = json_items_next(parser, &items))
            items.at = note_value(self, items.name, items.at, depth + 1);
    else
        items.at = json_parse_value(parser, at, depth);
    if (items.at != NULL)
        self->members[number] = (struct member){.name = (uint32_t)(name.data - self->text),
                                                .name_end = (uint32_t)(name.data + name.size - self->text),
                                                .value = (uint32_t)(at - self->text),
                                                .value_end = (uint32_t)(items.at - self->text),
                                                .after = self->count};
    return items.at;
}

static enum sluice_status refuse(struct document *self, enum sluice_status status, const char *at, const char *why)
{
    (void)json_parse_fail(&self->parser, at, why);
    return status;
}

static enum sluice_status read_text(struct slice text, bool noted, struct document *out)
{
    const char *start = text.size > 0 ? text.data : "", *end = start + text.size;
    *out = (struct document){.text = start,
                             .size = text.size,
                             .parser = {.end = end, .depth_max = DELTA_JSON_DEPTH_MAX, .failed_at = start}};
    if (text.size > DELTA_JSON_BYTES_MAX)
        return refuse(out, SLUICE_TOO_LARGE, start,
                      "a JSON merge patch and its target are each limited to 4 MiB; use another kind of patch");
    if (!text_utf8_valid(text.data, text.size))
        return refuse(out, SLUICE_INVALID, start, "a text that is not valid UTF-8 begins");
    const char *at = json_skip_space(start, end);
    at = noted ? note_value(out, (struct json_text){start, 0}, at, 0) : json_parse_value(&out->parser, at, 0);
    if (out->parser.why == json_parse_too_deep)
        out->parser.why = "objects and arrays are nested deeper than the limit of 200 levels";
    if (at == NULL)
        return out->out_of_memory ? SLUICE_MEMORY : SLUICE_INVALID;
    at = json_skip_space(at, end);
    return at == end ? SLUICE_OK : refuse(out, SLUICE_INVALID, at, "something follows the value");
}

enum sluice_status delta__json_check(struct slice text, const char **why, size_t *at)
{
    struct document document;
    enum sluice_status status = read_text(text, false, &document);
    *why = document.parser.why;
    *at = (size_t)(document.parser.failed_at - document.text);
    return status;
}

/* ---- Merging ---- */

/* A member of a patch's object: what it names in the target. */
struct wanted {
    struct json_text name;
    uint32_t number; /* of the member; they are sorted by name, then by this */
    uint32_t target; /* the last member of the target with this name; 0: none */
    bool shadowed;   /* the patch names it again further on */
};

struct merge {
    const struct document *base, *patch;
    uint8_t *out;
    size_t size;
    enum sluice_status status;
};

static void emit(struct merge *self, const void *bytes, size_t size)
{
    ASSERT(self->size + size <= self->base->size + self->patch->size);
    memcpy(self->out + self->size, bytes, size);
    self->size += size;
}

static struct json_text name_of(const struct document *document, const struct member *member)
{
    return (struct json_text){document->text + member->name, member->name_end - member->name};
}

static int compare_wanted(const void *left, const void *right)
{
    const struct wanted *a = left, *b = right;
    int order = json_string_compare(a->name, b->name);
    return order != 0 ? order : (a->number > b->number) - (a->number < b->number);
}

/* The members of the patch's object, sorted; NULL with *count 0: it has none. */
static struct wanted *gather(struct merge *self, uint32_t object, uint32_t *count)
{
    const struct member *members = self->patch->members;
    *count = 0;
    for (uint32_t i = object + 1; i < members[object].after; i = members[i].after)
        ++*count;
    if (*count == 0)
        return NULL;
    struct wanted *wanted = memory__allocate_zeroed(*count, sizeof(*wanted));
    if (wanted == NULL) {
        self->status = SLUICE_MEMORY;
        return NULL;
    }
    uint32_t at = 0;
    for (uint32_t i = object + 1; i < members[object].after; i = members[i].after)
        wanted[at++] = (struct wanted){.name = name_of(self->patch, &members[i]), .number = i};
    qsort(wanted, *count, sizeof(*wanted), compare_wanted);
    for (uint32_t i = 0; i + 1 < *count; i++)
        wanted[i].shadowed = json_string_compare(wanted[i].name, wanted[i + 1].name) == 0;
    return wanted;
}

/* The one that counts of those with this name; NULL: the patch does not name it. */
static struct wanted *find(struct wanted *wanted, uint32_t count, struct json_text name)
{
    uint32_t low = 0, high = count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        int order = json_string_compare(wanted[middle].name, name);
        if (order == 0 && !wanted[middle].shadowed)
            return &wanted[middle];
        if (order <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

static bool is_null(const struct document *document, uint32_t member)
{
    return document->text[document->members[member].value] == 'n';
}

static bool is_object(const struct document *document, uint32_t member)
{
    return document->text[document->members[member].value] == '{';
}

#define NOTHING UINT32_MAX

static void merge_value(struct merge *self, uint32_t target, uint32_t patch);

/* `"name": ` as it stands in its document, with a comma where something precedes it in the object. */
static void emit_name(struct merge *self, const struct document *document, uint32_t member, bool *first)
{
    const struct member *at = &document->members[member];
    if (!*first)
        emit(self, ",", 1);
    *first = false;
    emit(self, document->text + at->name, at->value - at->name);
}

static void merge_objects(struct merge *self, uint32_t target, uint32_t patch, struct wanted *wanted, uint32_t count)
{
    const struct document *base = self->base;
    uint32_t from = target == NOTHING ? 0 : target + 1, to = target == NOTHING ? 0 : base->members[target].after;
    bool first = true;
    for (uint32_t i = from; i < to; i = base->members[i].after) {
        struct wanted *named = find(wanted, count, name_of(base, &base->members[i]));
        if (named != NULL)
            named->target = i;
    }
    emit(self, "{", 1);
    for (uint32_t i = from; i < to && self->status == SLUICE_OK; i = base->members[i].after) {
        const struct wanted *named = find(wanted, count, name_of(base, &base->members[i]));
        if (named != NULL && (named->target != i || is_null(self->patch, named->number)))
            continue;
        emit_name(self, base, i, &first);
        if (named != NULL)
            merge_value(self, i, named->number);
        else
            emit(self, base->text + base->members[i].value, base->members[i].value_end - base->members[i].value);
    }
    const struct member *members = self->patch->members;
    for (uint32_t i = patch + 1; i < members[patch].after && self->status == SLUICE_OK; i = members[i].after) {
        const struct wanted *named = find(wanted, count, name_of(self->patch, &members[i]));
        if (named->number != i || named->target != 0 || is_null(self->patch, i))
            continue;
        emit_name(self, self->patch, i, &first);
        merge_value(self, NOTHING, i);
    }
    emit(self, "}", 1);
}

/* RFC 7396, 2: MergePatch(Target, Patch). As deep as the patch is, which is bounded. */
static void merge_value(struct merge *self, uint32_t target, uint32_t patch)
{
    const struct member *member = &self->patch->members[patch];
    if (!is_object(self->patch, patch)) {
        emit(self, self->patch->text + member->value, member->value_end - member->value);
        return;
    }
    uint32_t count;
    struct wanted *wanted = gather(self, patch, &count);
    if (self->status == SLUICE_OK)
        merge_objects(self, target != NOTHING && is_object(self->base, target) ? target : NOTHING, patch, wanted,
                      count);
    free(wanted);
}

enum sluice_status delta__json_merge(struct slice base, struct slice patch, uint8_t *out, size_t *size)
{
    struct document target, change;
    enum sluice_status status = read_text(base, true, &target);
    if (status == SLUICE_INVALID)
        status = SLUICE_UNPROCESSABLE;
    if (status == SLUICE_OK) {
        status = read_text(patch, true, &change);
        if (status == SLUICE_OK) {
            struct merge merge = {.base = &target, .patch = &change, .out = out};
            merge_value(&merge, 0, 0);
            status = merge.status;
            *size = merge.size;
        }
        free(change.members);
    }
    free(target.members);
    return status;
}
