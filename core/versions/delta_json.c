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

struct member {
    uint32_t name, name_end; /* between the quotation marks */
    uint32_t value, value_end;
    uint32_t after; /* the next member of the same object: those between are its value's own */
};

struct document {
    const uint8_t *text;
    size_t size, at;
    uint32_t depth, arrays; /* how deep in arrays: their insides are not noted */
    struct member *members; /* [0] is the whole text; NULL: nothing is noted */
    uint32_t count, capacity;
    bool noted;
    enum sluice_status status;
    const char *why;
};

static bool refuse(struct document *self, const char *why)
{
    if (self->status == SLUICE_OK) {
        self->status = SLUICE_INVALID;
        self->why = why;
    }
    return false;
}

static int peek(const struct document *self)
{
    return self->at < self->size ? self->text[self->at] : -1;
}

static void skip_space(struct document *self)
{
    while (self->at < self->size && (self->text[self->at] == ' ' || self->text[self->at] == '\t' ||
                                     self->text[self->at] == '\n' || self->text[self->at] == '\r'))
        self->at++;
}

static int hex_digit(int c)
{
    return c >= '0' && c <= '9'   ? c - '0'
           : c >= 'a' && c <= 'f' ? c - 'a' + 10
           : c >= 'A' && c <= 'F' ? c - 'A' + 10
                                  : -1;
}

static bool read_escape(struct document *self)
{
    int c = peek(self);
    self->at++;
    if (c != 'u')
        return c > 0 && strchr("\"\\/bfnrt", c) != NULL ? true : refuse(self, "a \\ starts an unknown escape sequence");
    for (int i = 0; i < 4; i++, self->at++)
        if (hex_digit(peek(self)) < 0)
            return refuse(self, "\\u must be followed by four hexadecimal digits");
    return true;
}

/* From the opening quotation mark to behind the closing one. */
static bool read_string(struct document *self)
{
    self->at++;
    for (;;) {
        int c = peek(self);
        if (c < 0)
            return refuse(self, "a string does not end");
        if (c < 0x20)
            return refuse(self, "a string holds a control character; write it as \\u00XX");
        self->at++;
        if (c == '"')
            return true;
        if (c == '\\' && !read_escape(self))
            return false;
    }
}

static bool read_digits(struct document *self)
{
    size_t from = self->at;
    while (peek(self) >= '0' && peek(self) <= '9')
        self->at++;
    return self->at > from ? true : refuse(self, "a number lacks a digit");
}

static bool read_number(struct document *self)
{
    if (peek(self) == '-')
        self->at++;
    if (peek(self) == '0')
        self->at++;
    else if (!read_digits(self))
        return false;
    if (peek(self) == '.') {
        self->at++;
        if (!read_digits(self))
            return false;
    }
    if (peek(self) == 'e' || peek(self) == 'E') {
        self->at++;
        if (peek(self) == '+' || peek(self) == '-')
            self->at++;
        return read_digits(self);
    }
    return true;
}

static bool read_word(struct document *self, const char *word)
{
    size_t size = strlen(word);
    if (self->size - self->at < size || memcmp(self->text + self->at, word, size) != 0)
        return refuse(self, "expected a value");
    self->at += size;
    return true;
}

/* Notes a member, and gives its number; what becomes of it is filled in later. */
static bool note(struct document *self, uint32_t *number)
{
    *number = self->count;
    if (!self->noted || self->arrays > 0)
        return true;
    if (self->count == self->capacity) {
        uint32_t capacity = self->capacity == 0 ? 16 : self->capacity * 2;
        struct member *grown = memory__reallocate(self->members, capacity * sizeof(*grown));
        if (grown == NULL) {
            self->status = SLUICE_MEMORY;
            self->why = "there is no memory to read it";
            return false;
        }
        self->members = grown;
        self->capacity = capacity;
    }
    self->members[self->count++] = (struct member){0};
    return true;
}

static bool read_value(struct document *self);

static bool read_member(struct document *self)
{
    uint32_t number;
    size_t name = self->at + 1;
    if (peek(self) != '"')
        return refuse(self, "expected a member's name");
    if (!read_string(self) || !note(self, &number))
        return false;
    size_t name_end = self->at - 1;
    skip_space(self);
    if (peek(self) != ':')
        return refuse(self, "expected a colon after a member's name");
    self->at++;
    skip_space(self);
    size_t value = self->at;
    if (!read_value(self))
        return false;
    if (self->noted && self->arrays == 0)
        self->members[number] = (struct member){.name = (uint32_t)name,
                                                .name_end = (uint32_t)name_end,
                                                .value = (uint32_t)value,
                                                .value_end = (uint32_t)self->at,
                                                .after = self->count};
    return true;
}

/* What lies between brackets: members or values, with commas between them. */
static bool read_items(struct document *self, bool (*item)(struct document *self), char close, const char *why)
{
    self->at++;
    skip_space(self);
    if (peek(self) == close) {
        self->at++;
        return true;
    }
    for (;;) {
        if (!item(self))
            return false;
        skip_space(self);
        int c = peek(self);
        if (c != ',' && c != close)
            return refuse(self, why);
        self->at++;
        if (c == close)
            return true;
        skip_space(self);
    }
}

static bool read_value(struct document *self)
{
    bool ok;
    switch (peek(self)) {
    case '{':
    case '[':
        if (++self->depth > DELTA_JSON_DEPTH_MAX)
            return refuse(self, "objects and arrays are nested deeper than the limit of 200 levels");
        if (peek(self) == '{') {
            ok = read_items(self, read_member, '}', "expected a comma or }");
        } else {
            self->arrays++;
            ok = read_items(self, read_value, ']', "expected a comma or ]");
            self->arrays--;
        }
        self->depth--;
        return ok;
    case '"':
        return read_string(self);
    case 't':
        return read_word(self, "true");
    case 'f':
        return read_word(self, "false");
    case 'n':
        return read_word(self, "null");
    default:
        return peek(self) == '-' || (peek(self) >= '0' && peek(self) <= '9') ? read_number(self)
                                                                             : refuse(self, "expected a value");
    }
}

static enum sluice_status read_text(struct slice text, bool noted, struct document *out)
{
    uint32_t whole;
    *out = (struct document){.text = text.data, .size = text.size, .noted = noted};
    if (text.size > DELTA_JSON_BYTES_MAX) {
        out->status = SLUICE_TOO_LARGE;
        out->why = "a JSON merge patch and its target are each limited to 4 MiB; use another kind of patch";
        return out->status;
    }
    if (!text_utf8_valid(text.data, text.size)) {
        (void)refuse(out, "a text that is not valid UTF-8 begins");
        return out->status;
    }
    if (!note(out, &whole))
        return out->status;
    skip_space(out);
    size_t from = out->at;
    if (!read_value(out))
        return out->status;
    if (noted)
        out->members[0] = (struct member){.value = (uint32_t)from, .value_end = (uint32_t)out->at, .after = out->count};
    skip_space(out);
    if (out->at < out->size)
        (void)refuse(out, "something follows the value");
    return out->status;
}

enum sluice_status delta__json_check(struct slice text, const char **why, size_t *at)
{
    struct document document;
    enum sluice_status status = read_text(text, false, &document);
    *why = document.why;
    *at = document.at;
    return status;
}

/* ---- Names: the same where they mean the same, however they are written ---- */

static uint32_t next_character(const uint8_t **at)
{
    static const char letters[] = "bfnrt", meant[] = "\b\f\n\r\t";
    const uint8_t *text = *at;
    if (text[0] == '\\' && text[1] == 'u') {
        uint32_t unit = 0;
        for (int i = 2; i < 6; i++)
            unit = unit * 16 + (uint32_t)hex_digit(text[i]);
        *at += 6;
        const uint8_t *low = *at;
        if (unit < 0xd800 || unit > 0xdbff || low[0] != '\\' || low[1] != 'u')
            return unit;
        uint32_t second = 0;
        for (int i = 2; i < 6; i++)
            second = second * 16 + (uint32_t)hex_digit(low[i]);
        if (second < 0xdc00 || second > 0xdfff)
            return unit;
        *at += 6;
        return 0x10000 + ((unit - 0xd800) << 10) + (second - 0xdc00);
    }
    if (text[0] == '\\') {
        const char *letter = strchr(letters, text[1]);
        *at += 2;
        return letter == NULL ? text[1] : (uint32_t)meant[letter - letters];
    }
    int more = text[0] < 0x80 ? 0 : text[0] < 0xe0 ? 1 : text[0] < 0xf0 ? 2 : 3;
    uint32_t character = more == 0 ? text[0] : text[0] & (0x3fu >> more);
    for (int i = 1; i <= more; i++)
        character = character << 6 | (text[i] & 0x3f);
    *at += 1 + more;
    return character;
}

struct name {
    const uint8_t *from, *to; /* a quotation mark stands at `to` */
};

/* By characters; those of UTF-8 sort as its bytes do. */
static int compare_names(struct name a, struct name b)
{
    size_t a_size = (size_t)(a.to - a.from), b_size = (size_t)(b.to - b.from);
    if (memchr(a.from, '\\', a_size) == NULL && memchr(b.from, '\\', b_size) == NULL) {
        int order = memcmp(a.from, b.from, a_size < b_size ? a_size : b_size);
        return order != 0 ? order : (a_size > b_size) - (a_size < b_size);
    }
    while (a.from < a.to && b.from < b.to) {
        uint32_t left = next_character(&a.from), right = next_character(&b.from);
        if (left != right)
            return left < right ? -1 : 1;
    }
    return (a.from < a.to) - (b.from < b.to);
}

/* ---- Merging ---- */

/* A member of a patch's object: what it names in the target. */
struct wanted {
    struct name name;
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

static struct name name_of(const struct document *document, const struct member *member)
{
    return (struct name){document->text + member->name, document->text + member->name_end};
}

static int compare_wanted(const void *left, const void *right)
{
    const struct wanted *a = left, *b = right;
    int order = compare_names(a->name, b->name);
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
        wanted[i].shadowed = compare_names(wanted[i].name, wanted[i + 1].name) == 0;
    return wanted;
}

/* The one that counts of those with this name; NULL: the patch does not name it. */
static struct wanted *find(struct wanted *wanted, uint32_t count, struct name name)
{
    uint32_t low = 0, high = count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        int order = compare_names(wanted[middle].name, name);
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
    emit(self, document->text + at->name - 1, at->value - at->name + 1);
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
