#include "cli/lambda/state_loss.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/confirm.h"
#include "cli/lambda/lambda.h"
#include "protocol/lambda/timer_head.h"

struct amount {
    size_t values;
    uint64_t bytes;
    bool incomplete;
};

static const char *text_of(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

/* After any other failure, the removal fails too, and says why. */
static bool hides_state(long status)
{
    return status >= 500;
}

/* One page is enough to say whether there is any. Only an admin of all keys may list it. */
static void measure(const struct cli_common *common, const char *name, struct amount *sum)
{
    struct bytes path = {0};
    long status = 0;
    cli_lambda_path(&path, name, NULL);
    json_auto_t *lambda = cli_survey(common, cli_text(&path), &status);
    bytes_free(&path);
    sum->incomplete |= hides_state(status);
    if (lambda == NULL)
        return;
    const char *identity = text_of(lambda, "identity"), *first_name = text_of(lambda, "first_name");
    cli_must_status(bytes_printf(&path, "/v1/objects?prefix=" RUN_STATE_POOL "/%s.%llx/%c",
                                 first_name != NULL ? first_name : name,
                                 identity != NULL ? strtoull(identity, NULL, 10) : 0, LAMBDA__STATE_USER));
    json_auto_t *page = cli_survey(common, cli_text(&path), NULL);
    bytes_free(&path);
    const json_t *objects = json_object_get(page, "objects");
    sum->incomplete |= page == NULL || text_of(page, "cursor") != NULL;
    sum->values += json_array_size(objects);
    for (size_t i = 0; i < json_array_size(objects); i++)
        sum->bytes += (uint64_t)json_integer_value(json_object_get(json_array_get(objects, i), "size"));
}

static json_t *describe(const struct amount *amount, const char *owner)
{
    char size[CLI_NUMBER_BYTES];
    cli_size_text(amount->bytes, size);
    if (amount->values > 0)
        return cli_must(json_sprintf("this permanently deletes the state of %s: %s%zu value%s, %s", owner,
                                     amount->incomplete ? "at least " : "", amount->values,
                                     amount->values == 1 ? "" : "s", size));
    return amount->incomplete ? cli_must(json_sprintf(
                                    "this permanently deletes any state of %s; the command could not count it", owner))
                              : NULL;
}

json_t *state_loss_of_lambda(const struct cli_common *common, const char *name)
{
    struct amount amount = {0};
    measure(common, name, &amount);
    return describe(&amount, "the lambda");
}

static bool has_stage(const json_t *document, const char *vertex)
{
    const json_t *vertices = json_object_get(document, "vertices");
    for (size_t i = 0; i < json_array_size(vertices); i++) {
        const char *name = text_of(json_array_get(vertices, i), "name");
        if (name != NULL && strcmp(name, vertex) == 0)
            return text_of(json_array_get(vertices, i), "lambda") != NULL;
    }
    return false;
}

json_t *state_loss_of_graph(const struct cli_common *common, const char *name, const json_t *next)
{
    struct bytes path = {0};
    long status = 0;
    cli_must_status(bytes_printf(&path, "/v1/graphs/"));
    cli_encode(&path, name, true);
    json_auto_t *graph = cli_survey(common, cli_text(&path), &status);
    bytes_free(&path);
    struct amount amount = {.incomplete = hides_state(status)};
    const json_t *vertices = json_object_get(graph, "vertices");
    for (size_t i = 0; i < json_array_size(vertices); i++) {
        const char *vertex = text_of(json_array_get(vertices, i), "name");
        if (vertex == NULL || !has_stage(graph, vertex) || has_stage(next, vertex))
            continue;
        json_auto_t *stage = cli_must(json_sprintf("%s.%s", name, vertex));
        measure(common, json_string_value(stage), &amount);
    }
    return describe(&amount, "the removed stages");
}
