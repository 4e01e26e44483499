#include "cli/apply/document.h"

#include <errno.h>
#include <stdarg.h>
#include <strings.h>

#include "cli/apply/slips.h"
#include "core/base/text.h"

#define EXPANDED_BYTES_MAX (16U << 20) /* with aliases and variables replaced */
#define NODE_BYTES         128U        /* what each value counts besides its text */
#define DIGITS             "0123456789"

/* Fields whose values can only be texts, so that 1.10 or no needs no quotes. */
#define TEXT_FIELDS                                                                                                    \
    "name, file, content_type, environment, sign, renamed_from, description, lambda, prefix, into, token, label, "     \
    "wait_for, owner, read, write, watch, member"

/* How a scalar without quotes is read. */
enum reading {
    READ_FIELD,   /* with its YAML type */
    READ_DATA,    /* likewise, in the user's own data, where no field says whether `no` is a text */
    READ_TEXT,    /* as a text, unless it is null */
    READ_VERBATIM /* likewise, and a variable is never null */
};

struct position {
    unsigned depth;
    unsigned level; /* the names that lead here: 1 in a section, and 2 in an entry */
    enum reading reading;
    const char *name; /* of the innermost member */
};

static size_t line_of(const yaml_node_t *node)
{
    return node->start_mark.line + 1;
}

static yaml_node_t *node_at(struct document *self, int index)
{
    return yaml_document_get_node(&self->yaml, index);
}

static bool spend(struct document *self, const yaml_node_t *node, size_t bytes)
{
    self->bytes += bytes;
    self->stopped |= self->bytes > EXPANDED_BYTES_MAX;
    return self->bytes <= EXPANDED_BYTES_MAX ||
           source_fail(&self->error, line_of(node), "the file expands to more than the limit of 16 MiB");
}

static bool is_one_of(const char *text, const char *first, const char *second)
{
    return strcasecmp(text, first) == 0 || strcasecmp(text, second) == 0;
}

/* --- Messages --- */

/* A node is read again for each of its aliases, but gets one message. Returns 1 if it is new. */
static size_t add_message(struct document *self, size_t line, const char *kind, const char *text)
{
    char key[sizeof(self->error.text) + 32];
    const size_t count = json_object_size(self->messages);
    (void)snprintf(key, sizeof(key), "%zu: %s%s", line, kind, text);
    json_object_set_new_nocheck(self->messages, key, cli_must(json_integer((json_int_t)line)));
    return json_object_size(self->messages) - count;
}

__attribute__((format(printf, 3, 4))) static void warn(struct document *self, const yaml_node_t *node,
                                                       const char *format, ...)
{
    char text[sizeof(self->error.text)];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    if (self->warnings < DOCUMENT_MESSAGES_MAX)
        self->warnings += add_message(self, line_of(node), "warning: ", text);
    else if (self->warnings++ == DOCUMENT_MESSAGES_MAX)
        (void)add_message(self, line_of(node), "warning: ", "only the first 100 warnings are shown");
}

/* Records a failure, which has no message if it only follows from an earlier one. Returns whether to go on. */
static bool recover(struct document *self)
{
    self->failures++;
    if (self->error.text[0] != '\0')
        self->errors += add_message(self, self->error.line, "", self->error.text);
    if (self->errors >= DOCUMENT_MESSAGES_MAX && !self->stopped) {
        (void)add_message(self, self->error.line, "", "stopped after 100 errors");
        self->stopped = true;
    }
    self->error.text[0] = '\0';
    return !self->stopped;
}

/* --- Lines --- */

static json_t *note_of(const struct document *self, const json_t *parent, const char *name)
{
    json_auto_t *key = cli_must(json_sprintf("%p %s", (const void *)parent, name));
    return json_object_get(self->lines, json_string_value(key));
}

size_t document_line(const struct document *self, const json_t *parent, const char *name)
{
    return (size_t)json_integer_value(json_array_get(note_of(self, parent, name), 0));
}

bool document_is_broken(const struct document *self, const json_t *parent, const char *name)
{
    return json_is_true(json_array_get(note_of(self, parent, name), 1));
}

/* The note holds the parent, so that no other value gets its address. */
static void set_line(struct document *self, json_t *parent, const char *name, size_t line, bool broken)
{
    json_auto_t *key = cli_must(json_sprintf("%p %s", (void *)parent, name));
    json_object_set_new(self->lines, json_string_value(key),
                        cli_must(json_pack("[I, b, O]", (json_int_t)line, broken, parent)));
}

/* --- Scalars --- */

/* Reads the reference at `*text`, and moves past it. */
static json_t *take_reference(struct document *self, const yaml_node_t *node, const char **text)
{
    const char *name = *text + SOURCE_MARK_BYTES;
    const size_t size = source_name_length(name);
    if (strncmp(name + size, SOURCE_MARK, SOURCE_MARK_BYTES) != 0) {
        source_fail(&self->error, line_of(node), "expected ${NAME} with letters, digits, _ and -; $${ is a literal ${");
        return NULL;
    }
    json_t *variable = json_object_getn(self->variables, name, size);
    if (variable == NULL)
        source_fail(&self->error, line_of(node), "${%.*s} is not declared under variables or secrets", (int)size, name);
    json_object_update(self->used, json_object_getn(self->origins, name, size));
    *text = name + size + SOURCE_MARK_BYTES;
    return json_is_false(variable) ? NULL : variable;
}

static const char *variable_text(const json_t *variable)
{
    return json_string_value(json_is_string(variable) ? variable : json_object_get(variable, "plain"));
}

static bool append_text(struct document *self, const yaml_node_t *node, struct bytes *out)
{
    if (node->type != YAML_SCALAR_NODE)
        return source_fail(&self->error, line_of(node), "expected a text, not a list or a mapping");
    const char *text = (const char *)node->data.scalar.value;
    if (strlen(text) != node->data.scalar.length)
        return source_fail(&self->error, line_of(node), "a text cannot contain a NUL character");
    for (const char *mark; (mark = strstr(text, SOURCE_MARK)) != NULL; text = mark) {
        cli_must_status(bytes_append(out, text, (size_t)(mark - text)));
        const json_t *variable = take_reference(self, node, &mark);
        if (variable == NULL)
            return false;
        const char *value = variable_text(variable);
        if (value == NULL)
            return source_fail(&self->error, line_of(node), "a list or a mapping cannot be part of a text");
        if (!spend(self, node, strlen(value)))
            return false;
        cli_must_status(bytes_append(out, value, strlen(value)));
    }
    cli_must_status(bytes_append(out, text, strlen(text)));
    return spend(self, node, node->data.scalar.length);
}

static json_t *read_text(struct document *self, const yaml_node_t *node)
{
    struct bytes text = {0};
    json_t *result = append_text(self, node, &text) ? cli_must(json_string(cli_text(&text))) : NULL;
    bytes_free(&text);
    return result;
}

/* Digits with a leading zero stay a text, since they are usually an identifier. NULL: it is out of range. */
static json_t *number_or_text(const char *text)
{
    const char *digits = text + (*text == '-' || *text == '+');
    const bool hex = strncmp(text, "0x", 2) == 0;
    char *end = NULL;
    if (!hex && (digits[strspn(digits, DIGITS ".eE+-")] != '\0' || (*digits == '0' && strspn(digits, DIGITS) > 1)))
        return cli_must(json_string(text));
    errno = 0;
    const long long whole = strtoll(text, &end, hex ? 16 : 10);
    if (*end == '\0')
        return errno == 0 ? cli_must(json_integer(whole)) : NULL;
    errno = 0;
    const double real = strtod(text, &end);
    if (*end == '\0' && !hex)
        return errno == 0 ? cli_must(json_real(real)) : NULL;
    return cli_must(json_string(text));
}

static bool is_null(const char *plain)
{
    return *plain == '\0' || is_one_of(plain, "~", "null");
}

/* As in a shell script. */
static void warn_of_bare_reference(struct document *self, const yaml_node_t *node)
{
    for (const char *at = (const char *)node->data.scalar.value; (at = strchr(at, '$')) != NULL;) {
        const int size = (int)source_name_length(++at);
        if (json_object_getn(self->variables, at, (size_t)size) != NULL)
            warn(self, node, "$%.*s is not replaced; write ${%.*s}, or put the text in quotes", size, at, size, at);
    }
}

static void warn_of_invisible_end(struct document *self, const yaml_node_t *node)
{
    if (slip_is_invisible(node))
        warn(self, node, "a text in this line begins or ends with a no-break or zero-width space; delete it");
}

static json_t *read_plain(struct document *self, const yaml_node_t *node, const char *text, struct position position)
{
    const bool yes = is_one_of(text, "yes", "on"), no = is_one_of(text, "no", "off");
    const bool from_variable = strstr((const char *)node->data.scalar.value, SOURCE_MARK) != NULL;
    if (is_null(text) && !(from_variable && position.reading == READ_VERBATIM))
        return json_null();
    if (position.reading != READ_DATA && node->end_mark.line > node->start_mark.line &&
        strcmp(position.name, "description") != 0)
        warn(self, node, "this line and the next became one text; begin each item of a list with a dash and a space");
    if (position.reading == READ_TEXT || position.reading == READ_VERBATIM)
        return cli_must(json_string(text));
    if ((yes || no) && position.reading == READ_DATA) {
        source_fail(&self->error, line_of(node), "%s is ambiguous here; write %s, or put it in quotes", text,
                    yes ? "true" : "false");
        return NULL;
    }
    if (yes || no || is_one_of(text, "true", "false"))
        return json_boolean(yes || strcasecmp(text, "true") == 0);
    json_t *value = number_or_text(text);
    if (value == NULL) {
        source_fail(&self->error, line_of(node), "the number is out of range; put it in quotes if it is a text");
        return NULL;
    }
    const char *slip = json_is_string(value) ? slip_in_text(text) : slip_in_number(text, position.name, from_variable);
    if (slip != NULL && position.reading == READ_DATA)
        warn(self, node, "%.40s %s", text, slip);
    return value;
}

/* In the form of a variable. A reference alone and without quotes keeps its variable's type. */
static json_t *read_scalar(struct document *self, const yaml_node_t *node)
{
    const char *text = (const char *)node->data.scalar.value, *mark = strstr(text, SOURCE_MARK);
    if (node->data.scalar.style != YAML_PLAIN_SCALAR_STYLE)
        return read_text(self, node);
    if (strncmp(text, "\u201c", 3) == 0 || strncmp(text, "\u2018", 3) == 0) {
        source_fail(&self->error, line_of(node), "replace these typographic quotes with \" or '");
        return NULL;
    }
    warn_of_bare_reference(self, node);
    warn_of_invisible_end(self, node);
    if (mark == NULL)
        return spend(self, node, strlen(text)) ? cli_must(json_pack("{s:s}", "plain", text)) : NULL;
    json_t *variable = mark == text ? take_reference(self, node, &text) : NULL;
    if (variable == NULL || *text != '\0')
        return read_text(self, node);
    /* With indentation, the size also limits how deeply variables nest. */
    const size_t size =
        json_dumpb(json_object_get(variable, "value") ?: variable, NULL, 0, JSON_ENCODE_ANY | JSON_INDENT(16));
    return spend(self, node, size) ? cli_must(json_deep_copy(variable)) : NULL;
}

/* --- Collections --- */

static json_t *read_value(struct document *self, const yaml_node_t *node, struct position position);

/* The name of a pair, which `siblings` must not have. */
static json_t *read_name(struct document *self, const yaml_node_pair_t *pair, const json_t *siblings)
{
    const yaml_node_t *node = node_at(self, pair->key), *value = node_at(self, pair->value);
    json_auto_t *name = read_text(self, node);
    const char *text = json_string_value(name);
    if (text == NULL)
        return NULL;
    const bool alone = value->start_mark.index == value->end_mark.index;
    if (json_object_get(siblings, text) != NULL)
        source_fail(&self->error, line_of(node), "%s is given twice", text);
    else if (strncmp(text, "\u00a0", 2) == 0 || strstr(text, ":\u00a0") != NULL)
        source_fail(&self->error, line_of(node), "replace the no-break spaces in this line with ordinary ones");
    else if (alone && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE && strpbrk(text, ":=") != NULL)
        source_fail(&self->error, line_of(node), "expected NAME: VALUE, with a space after the colon");
    else {
        warn_of_invisible_end(self, node);
        return json_incref(name);
    }
    return NULL;
}

/* YAML's "<<", whose mappings give the members that the object lacks. */
static bool merge(struct document *self, json_t *object)
{
    json_auto_t *given = json_incref(json_object_get(object, "<<"));
    json_object_del(object, "<<");
    if (json_is_null(given) && document_is_broken(self, object, "<<"))
        return false;
    for (size_t i = 0; i < (json_is_array(given) ? json_array_size(given) : given != NULL); i++) {
        json_t *defaults = json_is_array(given) ? json_array_get(given, i) : given, *value;
        const char *name;
        if (!json_is_object(defaults))
            return source_fail(&self->error, document_line(self, object, "<<"),
                               "<< needs a mapping, such as *defaults");
        json_object_foreach(defaults, name, value)
        {
            if (json_object_get(object, name) == NULL && json_object_set(object, name, value) == 0)
                set_line(self, object, name, document_line(self, defaults, name),
                         document_is_broken(self, defaults, name));
        }
    }
    return true;
}

static struct position position_of_member(struct position outer, const char *name)
{
    struct position inner = {outer.depth, outer.level + 1, outer.reading, name};
    if (strcmp(name, "<<") == 0 && outer.level > 0)
        return outer;
    if (outer.level == 0 && source_is_among(name, "name, " DOCUMENT_SERVICE_SECTIONS))
        inner.reading = READ_VERBATIM;
    if (outer.level < 2 || outer.reading != READ_FIELD || (outer.level > 2 && strcmp(outer.name, "pins") == 0))
        return inner;
    if (is_one_of(name, "config", "value"))
        inner.reading = READ_DATA;
    else if (strcmp(name, "labels") == 0)
        inner.reading = READ_VERBATIM;
    else if (source_is_among(name, TEXT_FIELDS) ||
             (outer.level > 2 && strcmp(outer.name, "edges") == 0 && is_one_of(name, "from", "to")))
        inner.reading = READ_TEXT;
    return inner;
}

static bool holds_entries(struct position position)
{
    return position.level == 1 && position.reading == READ_FIELD;
}

/* From the two readings of a variable's collection, takes for each scalar the one that its position asks for. */
static json_t *place_collection(json_t *value, json_t *texts, struct position position)
{
    const char *name;
    json_t *member;
    if (position.reading == READ_TEXT || position.reading == READ_VERBATIM)
        return json_incref(texts);
    json_object_foreach(value, name, member)
    {
        json_object_set_new(value, name,
                            place_collection(member, json_object_get(texts, name), position_of_member(position, name)));
    }
    for (size_t i = 0; i < json_array_size(value); i++)
        json_array_set_new(value, i, place_collection(json_array_get(value, i), json_array_get(texts, i), position));
    return json_incref(value);
}

/* A value that cannot be read becomes null. Returns whether to go on. */
static bool read_member(struct document *self, json_t *object, const char *name, const yaml_node_pair_t *pair,
                        struct position outer)
{
    const size_t failures = self->failures;
    json_t *value = read_value(self, node_at(self, pair->value), position_of_member(outer, name));
    if (value == NULL && !recover(self))
        return false;
    json_object_set_new(object, name, value != NULL ? value : json_null());
    set_line(self, object, name, line_of(node_at(self, pair->key)), self->failures != failures);
    return true;
}

static json_t *read_mapping(struct document *self, const yaml_node_t *node, struct position position)
{
    json_auto_t *object = cli_must(json_object());
    for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start; pair < node->data.mapping.pairs.top; pair++) {
        const bool names_entry = holds_entries(position);
        if (names_entry)
            json_object_clear(self->used);
        json_auto_t *key = read_name(self, pair, object);
        const char *name = json_string_value(key);
        if (names_entry)
            json_object_update(self->naming, self->used);
        if (name != NULL && (position.reading != READ_FIELD || strspn(name, DIGITS) > 0) &&
            slip_in_pair(&self->yaml, node, pair))
            warn(self, node_at(self, pair->key),
                 "\"%.40s\" became a name without a value, because a comma ends a value in braces; write a number "
                 "as in 0.5 or 1200, put a text in quotes, or write null",
                 name);
        if (name == NULL ? !recover(self) : !read_member(self, object, name, pair, position))
            return NULL;
    }
    return merge(self, object) ? json_incref(object) : NULL;
}

static json_t *read_list(struct document *self, const yaml_node_t *node, struct position position)
{
    json_auto_t *list = cli_must(json_array());
    const yaml_node_t *split = slip_in_list(&self->yaml, node);
    if (split != NULL)
        warn(self, split,
             "%.40s became an item of its own; write a number as in 0.5 or 1200, and a space after each comma",
             (const char *)split->data.scalar.value);
    for (const yaml_node_item_t *item = node->data.sequence.items.start; item < node->data.sequence.items.top; item++) {
        char index[CLI_NUMBER_BYTES];
        (void)snprintf(index, sizeof(index), "%zu", json_array_size(list));
        if (json_array_append_new(list, read_value(self, node_at(self, *item), position)) == 0)
            set_line(self, list, index, line_of(node_at(self, *item)), false);
        else if (!recover(self))
            return NULL;
    }
    return json_incref(list);
}

static json_t *read_value(struct document *self, const yaml_node_t *node, struct position position)
{
    if (++position.depth > SOURCE_DEPTH_MAX) {
        self->stopped = true;
        source_fail(&self->error, line_of(node), "this is nested more than 32 levels deep, or contains itself");
        return NULL;
    }
    if (!spend(self, node, NODE_BYTES))
        return NULL;
    if (node->type != YAML_SCALAR_NODE)
        return node->type == YAML_MAPPING_NODE ? read_mapping(self, node, position) : read_list(self, node, position);
    if (holds_entries(position))
        json_object_clear(self->used);
    json_auto_t *scalar = read_scalar(self, node);
    if (holds_entries(position))
        json_object_update(self->naming, self->used);
    if (json_object_get(scalar, "plain") != NULL)
        return read_plain(self, node, variable_text(scalar), position);
    if (!json_is_object(scalar))
        return json_incref(scalar);
    return place_collection(json_object_get(scalar, "value"), json_object_get(scalar, "texts"), position);
}

/* --- Variables and secrets --- */

typedef json_t *declaration_reader(struct document *self, const char *name, const yaml_node_t *node);

/* The place where it is used decides whether its scalars are texts. */
static json_t *read_collection(struct document *self, const char *name, const yaml_node_t *node)
{
    const size_t failures = self->failures;
    json_auto_t *value = read_value(self, node, (struct position){.level = 2, .reading = READ_DATA, .name = name});
    if (value == NULL || self->failures != failures)
        return NULL;
    json_auto_t *texts = read_value(self, node, (struct position){.level = 2, .reading = READ_VERBATIM, .name = name});
    return json_pack("{s:O, s:O}", "value", value, "texts", texts);
}

static json_t *read_variable(struct document *self, const char *name, const yaml_node_t *node)
{
    if (node->type != YAML_SCALAR_NODE)
        return read_collection(self, name, node);
    json_auto_t *scalar = read_scalar(self, node);
    if (json_object_get(scalar, "plain") == NULL || !is_null(variable_text(scalar)))
        return json_incref(scalar);
    source_fail(&self->error, line_of(node), "the variable %s needs a value, as in --var %s=VALUE", name, name);
    return NULL;
}

static json_t *read_default(struct document *self, const char *name, const yaml_node_t *node)
{
    json_t *given = json_incref(json_object_get(self->given, name));
    json_object_del(self->given, name);
    if (given != NULL)
        json_object_set_new(self->used, name,
                            json_string(variable_text(given)) ?: json_deep_copy(json_object_get(given, "texts")));
    return given != NULL ? given : read_variable(self, name, node);
}

/* A message may quote a secret. Languages differ in their escapes, but all keep the text between them. */
static void add_escaped_forms(struct document *self, const json_t *secret)
{
    enum { PART_BYTES_MIN = 6 }; /* a shorter part would match ordinary words */
    char *quoted = cli_must(json_dumps(secret, JSON_ENCODE_ANY));
    json_array_append_new(self->secrets, cli_must(json_stringn(quoted + 1, strlen(quoted) - 2)));
    free(quoted);
    for (const char *part = json_string_value(secret); *part != '\0';) {
        size_t size = 0;
        while (part[size] >= ' ' && part[size] <= '~' && strchr("\\\"'", part[size]) == NULL)
            size++;
        if (size >= PART_BYTES_MIN)
            json_array_append_new(self->secrets, cli_must(json_stringn(part, size)));
        part += size > 0 ? size : 1;
    }
}

static json_t *read_secret(struct document *self, const char *name, const yaml_node_t *node)
{
    struct bytes text = {0};
    struct source_error error = {.text = "expected the path of its file"};
    json_auto_t *path = read_text(self, node);
    if (path == NULL && node->type == YAML_SCALAR_NODE)
        return NULL;
    const bool good = json_string_length(path) > 0 &&
                      self->read_secret(self->arg, json_string_value(path), &text, &error) &&
                      source_decode(&text, &error);
    while (text.size > 0 && (text.data[text.size - 1] == '\n' || text.data[text.size - 1] == '\r'))
        text.size--;
    json_t *secret = good && text.size > 0 ? cli_must(json_string(cli_text(&text))) : NULL;
    bytes_free(&text);
    if (json_array_append(self->secrets, secret) != 0)
        source_fail(&self->error, line_of(node), "secret %s: %s", name, good ? "its file is empty" : error.text);
    else
        add_escaped_forms(self, secret);
    return secret;
}

/* Each declaration can use the earlier ones. Returns whether to go on. */
static bool declare(struct document *self, const yaml_node_t *node, declaration_reader *read)
{
    if (node == NULL || (node->type == YAML_SCALAR_NODE && node->data.scalar.length == 0))
        return true;
    if (node->type != YAML_MAPPING_NODE)
        return source_fail(&self->error, line_of(node), "expected lines of the form NAME: VALUE");
    for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start; pair < node->data.mapping.pairs.top; pair++) {
        json_auto_t *key = read_name(self, pair, self->variables);
        const char *name = json_string_value(key);
        json_t *value = NULL;
        json_object_clear(self->used);
        if (name != NULL && (*name == '\0' || name[source_name_length(name)] != '\0')) {
            source_fail(&self->error, line_of(node_at(self, pair->key)),
                        "the name of a variable or secret has only letters, digits, _ and -");
        } else if (name != NULL) {
            value = read(self, name, node_at(self, pair->value));
            json_object_set_new(self->variables, name, value != NULL ? value : json_false());
            json_object_set_new(self->origins, name, cli_must(json_copy(self->used)));
        }
        if (value == NULL && !recover(self))
            return false;
    }
    return true;
}

/* Parses a file, and forgets the variables and lines of the one before. */
static bool begin(struct document *self, struct bytes *text)
{
    json_t **const fresh[] = {&self->variables, &self->origins, &self->used, &self->lines, &self->messages};
    for (size_t i = 0; i < sizeof(fresh) / sizeof(fresh[0]); i++) {
        json_decref(*fresh[i]);
        *fresh[i] = cli_must(json_object());
    }
    self->given = self->given != NULL ? self->given : cli_must(json_object());
    if (source_parse(text, &self->yaml, &self->error))
        return true;
    (void)recover(self);
    return false;
}

bool document_set_variable(struct document *self, const char *assignment)
{
    const size_t size = source_name_length(assignment);
    /* An unset shell variable must not shorten a prefix. */
    if (size == 0 || assignment[size] != '=' || assignment[size + 1] == '\0' ||
        !text_utf8_valid(assignment, strlen(assignment)))
        return false;
    self->given = self->given != NULL ? self->given : cli_must(json_object());
    json_object_setn_new(self->given, assignment, size, cli_must(json_pack("{s:s}", "plain", assignment + size + 1)));
    return true;
}

bool document_read_variables(struct document *self, struct bytes *text)
{
    if (!begin(self, text))
        return false;
    if (!declare(self, yaml_document_get_root_node(&self->yaml), read_variable))
        (void)recover(self);
    json_object_update(self->given, self->variables);
    yaml_document_delete(&self->yaml);
    return self->failures == 0;
}

/* --- The site file --- */

/* `pairs` has the index of each section in the root. */
static const yaml_node_t *section_node(struct document *self, const yaml_node_t *root, const json_t *pairs,
                                       const char *name)
{
    const json_t *index = json_object_get(pairs, name);
    return index != NULL ? node_at(self, root->data.mapping.pairs.start[json_integer_value(index)].value) : NULL;
}

/* Returns false if it had to stop. */
static bool read_sections(struct document *self, const yaml_node_t *root)
{
    const yaml_node_pair_t *const first = root->data.mapping.pairs.start;
    json_auto_t *pairs = cli_must(json_object());
    const char *name;
    json_t *value;
    for (const yaml_node_pair_t *pair = first; pair < root->data.mapping.pairs.top; pair++) {
        json_auto_t *key = read_name(self, pair, pairs);
        if (key != NULL)
            json_object_set_new(pairs, json_string_value(key), cli_must(json_integer(pair - first)));
        else if (!recover(self))
            return false;
    }
    const yaml_node_t *variables = section_node(self, root, pairs, "variables");
    if (!declare(self, variables, read_default))
        return false;
    json_object_foreach(self->given, name, value)
    {
        source_fail(&self->error, line_of(variables != NULL ? variables : root),
                    "--var or --vars gives %s, which is not declared under variables", name);
        if (!recover(self))
            return false;
    }
    if (!declare(self, section_node(self, root, pairs, "secrets"), read_secret))
        return false;
    json_object_foreach(pairs, name, value)
    {
        if (!source_is_among(name, "variables, secrets") && strncmp(name, "x-", 2) != 0 &&
            !read_member(self, self->sections, name, first + json_integer_value(value), (struct position){.name = ""}))
            return false;
    }
    return true;
}

bool document_read(struct document *self, struct bytes *text)
{
    if (!begin(self, text))
        return false;
    self->sections = cli_must(json_object());
    self->secrets = cli_must(json_array());
    self->naming = cli_must(json_object());
    if (!read_sections(self, yaml_document_get_root_node(&self->yaml))) {
        (void)recover(self);
        json_decref(self->sections);
        self->sections = NULL;
    }
    yaml_document_delete(&self->yaml);
    return self->failures == 0;
}

void document_deinit(struct document *self)
{
    json_t *const owned[] = {self->sections,  self->secrets, self->messages, self->naming, self->given,
                             self->variables, self->origins, self->used,     self->lines};
    for (size_t i = 0; i < sizeof(owned) / sizeof(owned[0]); i++)
        json_decref(owned[i]);
}
