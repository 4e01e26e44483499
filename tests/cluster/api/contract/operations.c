/* Prints the gateway's table of operations as JSON, for the tests in contract/. */
#include <jansson.h>
#include <stdio.h>

#include "gateway/service/operations.h"

static json_t *parameter_json(const struct parameter *self)
{
    static const char *const places[] = {
        [IN_QUERY] = "query", [IN_PATH] = "path", [IN_MEMBER] = "member", [IN_BODY] = "body"};
    static const char *const types[] = {
        [PARAMETER_TEXT] = "text",         [PARAMETER_NAME] = "name",         [PARAMETER_KEY] = "key",
        [PARAMETER_PREFIX] = "prefix",     [PARAMETER_POOL] = "pool",         [PARAMETER_FLAG] = "flag",
        [PARAMETER_NUMBER] = "number",     [PARAMETER_FRACTION] = "fraction", [PARAMETER_TIME] = "time",
        [PARAMETER_CHOICE] = "choice",     [PARAMETER_TEXTS] = "texts",       [PARAMETER_NUMBERS] = "numbers",
        [PARAMETER_DOCUMENT] = "document", [PARAMETER_BYTES] = "bytes"};
    char field[PARAMETER_FIELD_BYTES];
    json_t *choices = json_array();
    for (size_t i = 0; self->choices[i] != NULL; i++)
        json_array_append_new(choices, json_string(self->choices[i]));
    const char *type = (size_t)self->type < sizeof(types) / sizeof(types[0]) ? types[self->type] : NULL;
    return json_pack("{s:s, s:s, s:s, s:b, s:I, s:I, s:o, s:s}", "name", self->name, "place", places[self->place],
                     "type", type != NULL ? type : "other", "required", self->required, "low", (json_int_t)self->low,
                     "high", self->high > INT64_MAX ? INT64_MAX : (json_int_t)self->high, "choices", choices, "field",
                     parameter_field(self, field));
}

static json_t *operation_json(const struct operation *self)
{
    static const char *const scopes[] = {
        [SCOPE_PUBLIC] = "public", [SCOPE_ANYWHERE] = "anywhere", [SCOPE_EVERYTHING] = "everything",
        [SCOPE_TARGET] = "target", [SCOPE_EACH] = "each",         [SCOPE_PARENT] = "parent"};
    json_t *parameters = json_array();
    for (const struct parameter *each = self->parameters; each != NULL && each->name != NULL; each++)
        json_array_append_new(parameters, parameter_json(each));
    const char *scope = (size_t)self->scope < sizeof(scopes) / sizeof(scopes[0]) ? scopes[self->scope] : NULL;
    return json_pack("{s:s, s:s, s:s, s:s?, s:s?, s:s, s:o, s:b, s:b}", "name", self->name, "method", self->method,
                     "path", self->path, "rpc", self->rpc, "role", self->role != 0 ? auth_role_name(self->role) : NULL,
                     "scope", scope != NULL ? scope : "other", "parameters", parameters, "creates", self->creates,
                     "has_handler", self->run != NULL);
}

int main(void)
{
    json_t *table = json_array();
    for (size_t i = 0; i < operation_count; i++)
        if (json_array_append_new(table, operation_json(&operation_table[i])) != 0)
            return 1;
    int failed = json_dumpf(table, stdout, JSON_INDENT(1));
    json_decref(table);
    return failed != 0;
}
