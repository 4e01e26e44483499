/* Finds numbers and members in a sensor's reading, which is JSON or a number as text. It validates the structure in one
 * pass and without allocating, because a scan has about 100 ns for each value. Pure functions. */
#ifndef PROTOCOL_SERIES_READING_H
#define PROTOCOL_SERIES_READING_H

#include "api/sluice_series.h"
#include "protocol/text/json_scan.h"

#define READING_BYTES_MAX 65536U
#define READING_DEPTH_MAX 32U

/* Frozen, because columns carry them. */
enum reading_kind { READING_MISSING, READING_INTEGER, READING_FLOAT, READING_OTHER, READING_OBJECT, READING_ARRAY };

struct reading_value {
    enum reading_kind kind;
    double number; /* finite; only of an integer or a float */
    struct json_text text;
};

static inline bool reading_is_number(enum reading_kind kind)
{
    return kind == READING_INTEGER || kind == READING_FLOAT;
}

/* Points into itself, so it must not be copied. */
struct reading_path {
    size_t count;
    struct json_text names[READING_DEPTH_MAX];
    size_t indexes[READING_DEPTH_MAX]; /* the names as positions in an array; SIZE_MAX: none */
    char text[SLUICE_MEMBER_BYTES_MAX + 1];
};

/* It leads to the whole value. */
extern const struct reading_path reading_root;

/* `member` is empty, a name, or a JSON pointer (RFC 6901). Returns NULL, or a static error message. */
const char *reading_path_init(struct reading_path *self, const char *member);

/* The grammar of readings; see json_parse.h. */
struct json_parser reading_parser(struct json_text text);

/* `name` has its quotes, and is empty for an element of an array. False stops the parser. */
typedef bool (*reading_visit)(void *arg, struct json_text name, const struct reading_value *value);

/* Finds the value at the path; of two members with one name, the last. False: the text is malformed. */
bool reading_find(struct json_text text, const struct reading_path *path, struct reading_value *out);
/* Parses a whole text, and visits its members or elements if it has any. False: it is malformed, or was stopped. */
bool reading_each(struct json_text text, reading_visit visit, void *arg, struct reading_value *out);

#define READING_RECORD_MEMBERS 3U

struct reading_records {
    struct json_text names[READING_RECORD_MEMBERS];
    /* Gets the values of the named members; a missing one is empty. False stops the parser. */
    bool (*visit)(void *arg, const struct json_text members[READING_RECORD_MEMBERS]);
    void *arg;
};

/* Visits an array of objects that are not empty, and converts no number. False: it is none, or was stopped. */
bool reading_records(struct json_text text, const struct reading_records *records);

/* Does the content type stand for uncompressed JSON or text? `defaults`: also accept those that tools send unasked. */
bool reading_type_fits(const char *type, size_t size, bool defaults);

#endif
