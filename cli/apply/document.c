#include "cli/apply/document.h"

#include <errno.h>
#include <strings.h>

#include "core/base/text.h"

#define EXPANDED_BYTES_MAX (16U << 20) /* with aliases and variables replaced */
#define NODE_BYTES         128U        /* what each value counts besides its text */
#define DIGITS             "0123456789"

struct position {
    unsigned depth;
    bool untyped; /* in the user's own data, where no field says whether `no` is a text */
    bool as_text; /* in DOCUMENT_SERVICE_SECTIONS */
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
    return self->bytes <= EXPANDED_BYTES_MAX ||
           source_fail(&self->error, line_of(node), "the file expands to more than the limit of 16 MiB");
}

static bool is_one_of(const char *text, const char *first, const char *second)
{
    return strcasecmp(text, first) == 0 || strcasecmp(text, second) == 0;
}

/* --- Lines --- */

size_t document_line(const struct document *self, const json_t *parent, const char *name)
{
    json_auto_t *key = cli_must(json_sprintf("%p %s", (const void *)parent, name));
    return (size_t)json_integer_value(json_array_get(json_object_get(self->lines, json_string_value(key)), 0));
}

/* The entry holds the parent, so that no other value gets its address. */
static void set_line(struct document *self, json_t *parent, const char *name, size_t line)
{
    json_auto_t *key = cli_must(json_sprintf("%p %s", (void *)parent, name));
    json_object_set_new(self->lines, json_string_value(key), cli_must(json_pack("[I, O]", (json_int_t)line, parent)));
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
    *text = name + size + SOURCE_MARK_BYTES;
    return variable;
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

static json_t *read_plain(struct document *self, const yaml_node_t *node, const char *text, struct position position)
{
    const bool yes = is_one_of(text, "yes", "on"), no = is_one_of(text, "no", "off");
    if (is_null(text))
        return json_null();
    if (position.as_text)
        return cli_must(json_string(text));
    if ((yes || no) && position.untyped) {
        source_fail(&self->error, line_of(node), "%s is ambiguous here; write %s, or put it in quotes", text,
                    yes ? "true" : "false");
        return NULL;
    }
    if (yes || no || is_one_of(text, "true", "false"))
        return json_boolean(yes || strcasecmp(text, "true") == 0);
    json_t *value = number_or_text(text);
    if (value == NULL)
        source_fail(&self->error, line_of(node), "the number is out of range; put it in quotes if it is a text");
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
    if (mark == NULL)
        return spend(self, node, strlen(text)) ? cli_must(json_pack("{s:s}", "plain", text)) : NULL;
    json_t *variable = mark == text ? take_reference(self, node, &text) : NULL;
    if (variable == NULL || *text != '\0')
        return read_text(self, node);
    /* With indentation, the size also limits how deeply variables nest. */
    const size_t size = json_dumpb(variable, NULL, 0, JSON_ENCODE_ANY | JSON_INDENT(16));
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
    else
        return json_incref(name);
    return NULL;
}

/* YAML's "<<", whose mappings give the members that the object lacks. */
static bool merge(struct document *self, json_t *object)
{
    json_auto_t *given = json_incref(json_object_get(object, "<<"));
    json_object_del(object, "<<");
    for (size_t i = 0; i < (json_is_array(given) ? json_array_size(given) : given != NULL); i++) {
        json_t *defaults = json_is_array(given) ? json_array_get(given, i) : given, *value;
        const char *name;
        if (!json_is_object(defaults))
            return source_fail(&self->error, document_line(self, object, "<<"),
                               "<< needs a mapping, such as *defaults");
        json_object_foreach(defaults, name, value)
        {
            if (json_object_get(object, name) == NULL && json_object_set(object, name, value) == 0)
                set_line(self, object, name, document_line(self, defaults, name));
        }
    }
    return true;
}

static json_t *read_mapping(struct document *self, const yaml_node_t *node, struct position position)
{
    json_auto_t *object = cli_must(json_object());
    for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start; pair < node->data.mapping.pairs.top; pair++) {
        json_auto_t *key = read_name(self, pair, object);
        const char *name = json_string_value(key);
        if (name == NULL)
            return NULL;
        const bool own = position.depth > 1 && (is_one_of(name, "config", "value") || strcmp(name, "labels") == 0);
        const struct position inside = {position.depth, position.untyped || own, position.as_text};
        if (json_object_set_new(object, name, read_value(self, node_at(self, pair->value), inside)) != 0)
            return NULL;
        set_line(self, object, name, line_of(node_at(self, pair->key)));
    }
    return merge(self, object) ? json_incref(object) : NULL;
}

static json_t *read_list(struct document *self, const yaml_node_t *node, struct position position)
{
    json_auto_t *list = cli_must(json_array());
    for (const yaml_node_item_t *item = node->data.sequence.items.start; item < node->data.sequence.items.top; item++) {
        char index[CLI_NUMBER_BYTES];
        (void)snprintf(index, sizeof(index), "%zu", json_array_size(list));
        if (json_array_append_new(list, read_value(self, node_at(self, *item), position)) != 0)
            return NULL;
        set_line(self, list, index, line_of(node_at(self, *item)));
    }
    return json_incref(list);
}

static json_t *read_value(struct document *self, const yaml_node_t *node, struct position position)
{
    if (++position.depth > SOURCE_DEPTH_MAX) {
        source_fail(&self->error, line_of(node), "this is nested more than 32 levels deep, or contains itself");
        return NULL;
    }
    if (!spend(self, node, NODE_BYTES))
        return NULL;
    if (node->type != YAML_SCALAR_NODE)
        return node->type == YAML_MAPPING_NODE ? read_mapping(self, node, position) : read_list(self, node, position);
    json_auto_t *scalar = read_scalar(self, node);
    if (json_object_get(scalar, "plain") != NULL)
        return read_plain(self, node, variable_text(scalar), position);
    return json_incref(json_is_object(scalar) ? json_object_get(scalar, "value") : scalar);
}

/* --- Variables and secrets --- */

typedef json_t *declaration_reader(struct document *self, const char *name, const yaml_node_t *node);

static json_t *read_variable(struct document *self, const char *name, const yaml_node_t *node)
{
    if (node->type != YAML_SCALAR_NODE)
        return json_pack("{s:o}", "value", read_value(self, node, (struct position){.untyped = true}));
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

/* Each declaration can use the earlier ones. */
static bool declare(struct document *self, const yaml_node_t *node, declaration_reader *read)
{
    if (node == NULL || (node->type == YAML_SCALAR_NODE && node->data.scalar.length == 0))
        return true;
    if (node->type != YAML_MAPPING_NODE)
        return source_fail(&self->error, line_of(node), "expected lines of the form NAME: VALUE");
    for (const yaml_node_pair_t *pair = node->data.mapping.pairs.start; pair < node->data.mapping.pairs.top; pair++) {
        json_auto_t *key = read_name(self, pair, self->variables);
        const char *name = json_string_value(key);
        if (name != NULL && (*name == '\0' || name[source_name_length(name)] != '\0'))
            return source_fail(&self->error, line_of(node_at(self, pair->key)),
                               "the name of a variable or secret has only letters, digits, _ and -");
        if (name == NULL ||
            json_object_set_new(self->variables, name, read(self, name, node_at(self, pair->value))) != 0)
            return false;
    }
    return true;
}

static void prepare(struct document *self)
{
    if (self->given == NULL)
        self->given = cli_must(json_object());
    json_decref(self->variables);
    self->variables = cli_must(json_object());
}

bool document_set_variable(struct document *self, const char *assignment)
{
    const size_t size = source_name_length(assignment);
    /* An unset shell variable must not shorten a prefix. */
    if (size == 0 || assignment[size] != '=' || assignment[size + 1] == '\0' ||
        !text_utf8_valid(assignment, strlen(assignment)))
        return source_fail(&self->error, 1, "expected NAME=VALUE in UTF-8, with a value that is not empty");
    prepare(self);
    json_object_setn_new(self->given, assignment, size, cli_must(json_pack("{s:s}", "plain", assignment + size + 1)));
    return true;
}

bool document_read_variables(struct document *self, struct bytes *text)
{
    if (!source_parse(text, &self->yaml, &self->error))
        return false;
    prepare(self);
    self->lines = cli_must(json_object());
    const bool good = declare(self, yaml_document_get_root_node(&self->yaml), read_variable);
    json_object_update(self->given, self->variables);
    json_decrefp(&self->lines);
    yaml_document_delete(&self->yaml);
    return good;
}

/* --- The site file --- */

static bool read_sections(struct document *self, const yaml_node_t *root)
{
    json_auto_t *nodes = cli_must(json_object());
    for (const yaml_node_pair_t *pair = root->data.mapping.pairs.start; pair < root->data.mapping.pairs.top; pair++) {
        json_auto_t *key = read_name(self, pair, nodes);
        if (key == NULL)
            return false;
        json_object_set_new(nodes, json_string_value(key), cli_must(json_integer(pair->value)));
        set_line(self, self->sections, json_string_value(key), line_of(node_at(self, pair->key)));
    }
    const yaml_node_t *variables = node_at(self, (int)json_integer_value(json_object_get(nodes, "variables")));
    if (!declare(self, variables, read_default))
        return false;
    if (json_object_size(self->given) > 0)
        return source_fail(&self->error, line_of(variables != NULL ? variables : root),
                           "--var or --vars gives %s, which is not declared under variables",
                           json_object_iter_key(json_object_iter(self->given)));
    if (!declare(self, node_at(self, (int)json_integer_value(json_object_get(nodes, "secrets"))), read_secret))
        return false;
    const char *name;
    json_t *index;
    json_object_foreach(nodes, name, index)
    {
        const yaml_node_t *node = node_at(self, (int)json_integer_value(index));
        const struct position top = {.as_text = is_one_of(name, "cameras", "mqtt") || strcmp(name, "backups") == 0};
        if (strcmp(name, "variables") != 0 && strcmp(name, "secrets") != 0 && strncmp(name, "x-", 2) != 0 &&
            json_object_set_new(self->sections, name, read_value(self, node, top)) != 0)
            return false;
    }
    return true;
}

bool document_read(struct document *self, struct bytes *text)
{
    if (!source_parse(text, &self->yaml, &self->error))
        return false;
    prepare(self);
    self->sections = cli_must(json_object());
    self->secrets = cli_must(json_array());
    self->lines = cli_must(json_object());
    const bool good = read_sections(self, yaml_document_get_root_node(&self->yaml));
    yaml_document_delete(&self->yaml);
    return good;
}

void document_deinit(struct document *self)
{
    json_decref(self->sections);
    json_decref(self->secrets);
    json_decref(self->given);
    json_decref(self->variables);
    json_decref(self->lines);
}
