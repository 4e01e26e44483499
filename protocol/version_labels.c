/* The labels of versions, and filters on them. The labels of nodes are in labels.c. */
#include <stdint.h>
#include <string.h>

#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"
#include "protocol/stored_labels.h"

static const char bad_name[] =
    "a label's name must be 1 to 63 ASCII letters, digits and . _ - /, and starts with a letter or a digit";

static const char no_pair[] = "a label must be written as name=value";
static const char too_long[] =
    "a version's labels have at most 1,024 bytes: their names and values, and two bytes for each";

static bool next_line(const char *text, size_t size, size_t *offset, const char **line, size_t *line_size)
{
    if (*offset >= size)
        return false;
    *line = text + *offset;
    const char *end = memchr(*line, '\n', size - *offset);
    *line_size = end != NULL ? (size_t)(end - *line) : size - *offset;
    *offset += *line_size + 1;
    return true;
}

/* False: there is no `=`, and all of it is the name. */
static bool split(const char *line, size_t size, struct sluice_label *out)
{
    const char *equals = size > 0 ? memchr(line, '=', size) : NULL;
    size_t name_size = equals != NULL ? (size_t)(equals - line) : size;
    *out = (struct sluice_label){line, name_size, equals != NULL ? equals + 1 : "",
                                 equals != NULL ? size - name_size - 1 : 0};
    return equals != NULL;
}

static bool name_valid(const char *name, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        char c = name[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (!plain && (i == 0 || (c != '.' && c != '_' && c != '-' && c != '/')))
            return false;
    }
    return size > 0 && size <= SLUICE_LABEL_NAME_BYTES_MAX;
}

/* Decodes one character of UTF-8 (RFC 3629). Returns its length, or 0 if it is malformed. */
static size_t decode(const uint8_t *at, size_t left, uint32_t *code)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    size_t length = at[0] < 0x80 ? 1 : at[0] < 0xc0 ? 0 : at[0] < 0xe0 ? 2 : at[0] < 0xf0 ? 3 : at[0] < 0xf8 ? 4 : 0;
    if (length == 0 || length > left)
        return 0;
    *code = length == 1 ? at[0] : at[0] & (0x7fu >> length);
    for (size_t i = 1; i < length; i++) {
        if ((at[i] & 0xc0) != 0x80)
            return 0;
        *code = *code << 6 | (at[i] & 0x3fu);
    }
    return *code < least[length] || *code > 0x10ffff || (*code >= 0xd800 && *code <= 0xdfff) ? 0 : length;
}

static const char *value_error(const char *value, size_t size)
{
    for (size_t at = 0, length; at < size; at += length) {
        length = 1;
        if (value[at] >= ' ' && value[at] <= '~')
            continue;
        uint32_t code = 0;
        length = decode((const uint8_t *)value + at, size - at, &code);
        if (length == 0)
            return "a label's value must be valid UTF-8";
        /* Line separators and bidirectional overrides and isolates would rearrange a terminal's lines too. */
        if (code < 0x20 || (code >= 0x7f && code <= 0x9f) || (code >= 0x2028 && code <= 0x202e) ||
            (code >= 0x2066 && code <= 0x2069))
            return "a label's value has no control characters, such as a newline, a tab or a bidirectional override";
    }
    return NULL;
}

static int compare_names(const struct sluice_label *a, const struct sluice_label *b)
{
    int order = memcmp(a->name, b->name, a->name_size < b->name_size ? a->name_size : b->name_size);
    return order != 0 ? order : (a->name_size > b->name_size) - (a->name_size < b->name_size);
}

bool sluice_labels_next(const char *text, size_t size, size_t *offset, struct sluice_label *out)
{
    const char *line;
    size_t line_size;
    if (!next_line(text, size, offset, &line, &line_size))
        return false;
    (void)split(line, line_size, out);
    return true;
}

static bool find(const char *text, size_t size, const struct sluice_label *wanted, struct sluice_label *out)
{
    for (size_t offset = 0; sluice_labels_next(text, size, &offset, out);)
        if (compare_names(out, wanted) == 0)
            return true;
    return false;
}

bool sluice_labels_find(const char *text, size_t size, const char *name, struct sluice_label *out)
{
    return find(text, size, &(struct sluice_label){.name = name, .name_size = strlen(name)}, out);
}

/* 0: it is another label, or its value is no time. */
static uint64_t source_time(const struct sluice_label *label)
{
    uint64_t time = 0;
    if (label->name_size != strlen(SLUICE_SOURCE_TIME_LABEL) || label->value_size > 19 ||
        memcmp(label->name, SLUICE_SOURCE_TIME_LABEL, label->name_size) != 0)
        return 0;
    for (size_t i = 0; i < label->value_size; i++) {
        if (label->value[i] < '0' || label->value[i] > '9')
            return 0;
        time = time * 10 + (uint64_t)(label->value[i] - '0');
    }
    return time;
}

uint64_t sluice_labels_source_time(const char *text, size_t size)
{
    struct sluice_label label;
    return sluice_labels_find(text, size, SLUICE_SOURCE_TIME_LABEL, &label) ? source_time(&label) : 0;
}

static bool is_named(const struct sluice_label *label, const char *name)
{
    return label->name_size == strlen(name) && memcmp(label->name, name, label->name_size) == 0;
}

bool label_is_mark(const struct sluice_label *label)
{
    return is_named(label, BACKDATED_LABEL) || is_named(label, RESTATED_LABEL) || is_named(label, REPLACES_LABEL) ||
           is_named(label, WITHDRAWS_LABEL) || is_named(label, REINSTATED_LABEL) || is_named(label, SUPERSEDED_LABEL) ||
           is_named(label, LATE_SINCE_LABEL) || is_named(label, DELETES_LABEL);
}

static size_t line_size_of(const struct sluice_label *label)
{
    return label->name_size + label->value_size + 2;
}

static bool counts(const struct sluice_label *label, bool marks_count)
{
    return source_time(label) == 0 && (marks_count || !label_is_mark(label));
}

/* Why the text cannot take the label, or NULL. The size of its buffer is left to the caller. */
static const char *add_error(const char *text, size_t size, const struct sluice_label *label, bool marks_count)
{
    if (!name_valid(label->name, label->name_size))
        return bad_name;
    const char *why = value_error(label->value, label->value_size);
    if (why != NULL)
        return why;
    struct sluice_label other;
    size_t count = 0, used = 0;
    for (size_t offset = 0; sluice_labels_next(text, size, &offset, &other);) {
        if (compare_names(&other, label) == 0)
            return "a label's name is given twice";
        if (counts(&other, marks_count)) {
            count++;
            used += line_size_of(&other);
        }
    }
    if (!counts(label, marks_count))
        return NULL;
    if (count == SLUICE_LABELS_MAX)
        return "a version has at most 32 labels";
    return line_size_of(label) > SLUICE_LABELS_BYTES_MAX - used ? too_long : NULL;
}

static void insert(char *text, size_t *size, const struct sluice_label *label)
{
    struct sluice_label other;
    const size_t line_size = line_size_of(label);
    size_t place = 0;
    for (size_t offset = 0; sluice_labels_next(text, *size, &offset, &other) && compare_names(&other, label) < 0;)
        place = offset;
    char *at = text + place;
    memmove(at + line_size, at, *size - place);
    memcpy(at, label->name, label->name_size);
    at[label->name_size] = '=';
    if (label->value_size > 0)
        memcpy(at + label->name_size + 1, label->value, label->value_size);
    at[line_size - 1] = '\n';
    *size += line_size;
    text[*size] = '\0';
}

static void remove_marks(struct sluice_labels *self)
{
    const struct sluice_labels old = *self;
    struct sluice_label label;
    self->size = 0;
    for (size_t offset = 0; sluice_labels_next(old.text, old.size, &offset, &label);)
        if (!label_is_mark(&label))
            insert(self->text, &self->size, &label);
}

const char *sluice_labels_add(struct sluice_labels *self, const struct sluice_label *label)
{
    const char *why = add_error(self->text, self->size, label, false);
    if (why != NULL)
        return why;
    if (line_size_of(label) > SLUICE_LABELS_TEXT_MAX - self->size) {
        if (label_is_mark(label))
            return NULL;
        remove_marks(self);
    }
    insert(self->text, &self->size, label);
    return NULL;
}

const char *stored_labels_add(struct stored_labels *self, const struct sluice_label *label)
{
    const char *why = add_error(self->text, self->size, label, false);
    if (why != NULL)
        return why;
    if (line_size_of(label) > STORED_LABELS_TEXT_MAX - self->size)
        return too_long;
    insert(self->text, &self->size, label);
    return NULL;
}

const char *stored_labels_read(const char *text, size_t size, struct stored_labels *out)
{
    const char *line, *why = NULL;
    struct sluice_label label;
    size_t offset = 0, line_size;
    out->size = 0;
    out->text[0] = '\0';
    while (why == NULL && next_line(text, size, &offset, &line, &line_size))
        why = split(line, line_size, &label) ? stored_labels_add(out, &label) : no_pair;
    return why;
}

bool labels_fit_with_marks(const char *text, size_t size)
{
    struct sluice_label label;
    size_t count = 0, used = 0;
    if (size / 3 < SLUICE_LABELS_MAX) /* each label takes at least three bytes */
        return true;
    for (size_t offset = 0; sluice_labels_next(text, size, &offset, &label);)
        if (counts(&label, true)) {
            count++;
            used += line_size_of(&label);
        }
    return count <= SLUICE_LABELS_MAX && used <= SLUICE_LABELS_BYTES_MAX;
}

static void add_if_room(struct sluice_labels *self, const struct sluice_label *label)
{
    if (add_error(self->text, self->size, label, true) == NULL)
        insert(self->text, &self->size, label);
}

void stored_labels_trim(const char *text, size_t size, struct sluice_labels *out)
{
    struct sluice_label label;
    out->size = 0;
    out->text[0] = '\0';
    if (sluice_labels_find(text, size, SUPERSEDED_LABEL, &label))
        add_if_room(out, &label);
    for (int marks = 0; marks <= 1; marks++)
        for (size_t offset = 0; sluice_labels_next(text, size, &offset, &label);)
            if (label_is_mark(&label) == marks)
                add_if_room(out, &label);
}

const char *sluice_labels_add_pair(struct sluice_labels *self, const char *pair, size_t size)
{
    struct sluice_label label;
    return split(pair, size, &label) ? sluice_labels_add(self, &label) : no_pair;
}

const char *sluice_labels_read(const char *text, size_t size, struct sluice_labels *out)
{
    const char *line, *why = NULL;
    size_t offset = 0, line_size;
    out->size = 0;
    out->text[0] = '\0';
    while (why == NULL && next_line(text, size, &offset, &line, &line_size))
        why = sluice_labels_add_pair(out, line, line_size);
    return why;
}

struct requirement {
    struct sluice_label label;
    bool has_value, negated;
};

static struct requirement requirement_read(const char *line, size_t size)
{
    struct requirement self;
    struct sluice_label *label = &self.label;
    self.has_value = split(line, size, label);
    self.negated = label->name_size > 0 && label->name[self.has_value ? label->name_size - 1 : 0] == '!';
    if (self.negated) {
        label->name += !self.has_value;
        label->name_size--;
    }
    return self;
}

const char *sluice_label_filter_add(struct sluice_labels *self, const char *requirement, size_t size)
{
    const struct sluice_label label = requirement_read(requirement, size).label;
    if (!name_valid(label.name, label.name_size))
        return "a label filter is name=value, name!=value, name or !name, where a name is 1 to 63 ASCII letters, "
               "digits "
               "and . _ - /, and starts with a letter or a digit";
    const char *why = value_error(label.value, label.value_size);
    if (why != NULL)
        return why;
    size_t count = 0;
    for (size_t i = 0; i < self->size; i++)
        count += self->text[i] == '\n';
    if (count == SLUICE_LABELS_MAX || size >= SLUICE_LABELS_BYTES_MAX - self->size)
        return "a label filter has at most 32 requirements and 1,024 bytes";
    memcpy(self->text + self->size, requirement, size);
    self->size += size;
    self->text[self->size++] = '\n';
    self->text[self->size] = '\0';
    return NULL;
}

const char *sluice_label_filter_error(const char *filter, size_t size)
{
    struct sluice_labels checked;
    const char *line, *why = NULL;
    size_t offset = 0, line_size;
    checked.size = 0;
    while (why == NULL && next_line(filter, size, &offset, &line, &line_size))
        why = sluice_label_filter_add(&checked, line, line_size);
    return why;
}

/* name==2 asks for the value 2. It also finds the value =2, for which there is no other filter. */
static bool value_matches(const struct requirement *wanted, const struct sluice_label *found)
{
    const struct sluice_label *label = &wanted->label;
    const bool doubled = !wanted->negated && label->value_size == found->value_size + 1 && label->value[0] == '=';
    return label->value_size == found->value_size + doubled &&
           memcmp(label->value + doubled, found->value, found->value_size) == 0;
}

bool sluice_labels_match(const char *filter, size_t filter_size, const char *labels, size_t labels_size)
{
    const char *line;
    for (size_t offset = 0, line_size; next_line(filter, filter_size, &offset, &line, &line_size);) {
        const struct requirement wanted = requirement_read(line, line_size);
        struct sluice_label found;
        bool holds =
            find(labels, labels_size, &wanted.label, &found) && (!wanted.has_value || value_matches(&wanted, &found));
        if (holds == wanted.negated)
            return false;
    }
    return true;
}
