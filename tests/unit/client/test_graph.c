/* Graphs: what of them is tried and kept, the one change that names all of it, and what is refused before that. */
#include "protocol/query/layout__.h"
#include "tests/unit/client/fake.h"

static char steps[32][1024];
static unsigned step_count;
static const char *refuse_config; /* the check of such a configuration fails */
static const char *node_says[3];  /* what each node says of lambdas */

static void step(const char *format, ...) __attribute__((format(printf, 1, 2)));
static void step(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    cr_assert_lt(step_count, 32);
    vsnprintf(steps[step_count++], sizeof(steps[0]), format, arguments);
    va_end(arguments);
}

/* SHA-256 of "abc", which is what every file here holds. */
#define ABC "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
#define LAMBDA(name, version, config, watch, more)                                                                     \
    "{\"name\":\"" name "\",\"version\":" version ",\"sha256\":\"" ABC "\",\"config\":\"" config                       \
    "\",\"placement\":\"leader\",\"isolation\":\"inprocess\",\"enabled\":true,\"registered_ns\":\"1\",\"size\":3,"     \
    "\"watches\":[{\"kind\":2,\"pattern\":\"" watch "\"}]" more "}"
#define RELAY LAMBDA("relay", "4", "{}", "x/", "")
#define VERTEX(name, lambda, config)                                                                                   \
    "{\"name\":\"" name "\",\"prefix\":\"" name "/\",\"lambda\":\"" lambda "\",\"config\":" config "}"
#define GRAPH(vertices) "{\"vertices\":[" vertices "]}"

/* A node that watches what "from" says. */
static void check(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    uint32_t size;
    char config[100], text[200];
    memcpy(&size, body, 4);
    snprintf(config, sizeof(config), "%.*s", (int)size, (const char *)body + 4);
    step("check %s %.*s", config, (int)(header->body_size - 4 - size), (const char *)body + 4 + size);
    if (refuse_config != NULL && strcmp(config, refuse_config) == 0) {
        fake_refuse(node, link, header, SLUICE_UNPROCESSABLE, "initialize refused: no");
        return;
    }
    const char *from = strstr(config, "\"from\":\"");
    int length = from == NULL ? 0 : (int)strcspn(from + 8, "\"");
    snprintf(text, sizeof(text), "{\"watches\":[{\"kind\":2,\"pattern\":\"%.*s\"}]}", length,
             from == NULL ? "" : from + 8);
    fake_reply(node, link, header, SLUICE_OK, 0, text, strlen(text));
}

static void serve(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    struct bytes out = {0};
    const struct wire_query *query = (const void *)body;
    const struct wire_command *command = NULL;
    const char *why = NULL;
    struct wire_operation_view view = {0};
    size_t offset = 0;
    switch (header->type) {
    case WIRE_GET:
        cr_assert(header->flags & WIRE_FLAG_ADMIN);
        step("get %.*s %llu", (int)query->key_size, wire_query_key(query), (unsigned long long)query->object_version);
        fake_add(&out, &(struct fake_record){.key = "k", .value = "abc", .version = 4, .shard = header->shard});
        fake_reply(node, link, header, SLUICE_OK, 0, out.data, out.size);
        bytes_free(&out);
        break;
    case WIRE_LAMBDA_CHECK:
        check(node, link, header, body);
        break;
    case WIRE_WRITE:
        cr_assert_eq(wire_command_read(body, header->body_size, &command, &why), SLUICE_OK);
        cr_assert(wire_operation_next(command, &offset, &view));
        step("put %.*s", (int)view.operation->key_size, view.key);
        fake_written(node, link, header, body);
        break;
    case WIRE_MAP_CHANGE:
        step("change %.*s", (int)header->body_size, (const char *)body);
        fake_refuse(node, link, header, SLUICE_CONFLICT, "the change came");
        break;
    case WIRE_LAMBDA_STATUS:
        fake_reply(node, link, header, SLUICE_OK, 0, node_says[node->id - 1], strlen(node_says[node->id - 1]));
        break;
    default:
        break;
    }
}

static void open_bed(struct bed *bed, const char *lambdas)
{
    bed_open(bed, 1, serve);
    bed->lambdas = lambdas;
    bed_map(bed, "", "", 5);
    bed_idle(bed, 100);
    step_count = 0;
}

static void put(struct bed *bed, const char *document, struct got *got)
{
    const struct sluice_call call = {0};
    got->done = false;
    sluice_graph_put(bed->client, &call, "dairy", document, got_answer, got);
    cr_assert_not(got->done);
    bed_run(bed, &got->done, 5000);
}

Test(graph, one_file_is_tried_and_kept_for_each_stage_and_one_change_names_them)
{
    struct bed bed;
    struct got got = {0};
    open_bed(&bed, RELAY);
    put(&bed, GRAPH(VERTEX("a", "relay", "{\"from\":\"a/\"}") "," VERTEX("b", "relay", "{\"from\":\"b/c\"}")), &got);
    cr_assert_str_eq(got.detail, "the change came");
    cr_assert_eq(step_count, 7);
    cr_assert_str_eq(steps[0], "get _sluice/lambdas/relay 4");
    cr_assert_str_eq(steps[1], "check {\"from\":\"a/\"} abc");
    cr_assert_str_eq(steps[2], "put _sluice/lambdas/dairy.a");
    cr_assert_str_eq(steps[4], "check {\"from\":\"b/c\"} abc");
    cr_assert_str_eq(steps[5], "put _sluice/lambdas/dairy.b");
    cr_assert_not_null(strstr(steps[6], "{\"change\":\"graph_put\",\"name\":\"dairy\",\"document\":"), "%s", steps[6]);
    bed_close(&bed);
    got_free(&got);
}

Test(graph, a_stage_that_runs_as_it_should_is_left_alone)
{
    struct bed bed;
    struct got got = {0};
    open_bed(&bed, RELAY "," LAMBDA("dairy.a", "9", "{\\\"from\\\":\\\"a/\\\"}", "a/", ",\"image\":\"relay\""));
    put(&bed, GRAPH(VERTEX("a", "relay", "{\"from\":\"a/\"}")), &got);
    cr_assert_eq(step_count, 1, "%s", steps[0]);
    cr_assert_not_null(strstr(steps[0], "\"stages\":[{\"name\":\"dairy.a\",\"version\":9,\"image\":\"relay\"}]"), "%s",
                       steps[0]);
    put(&bed, GRAPH(VERTEX("a", "relay", "{\"from\":\"a/b\"}")), &got);
    cr_assert_eq(step_count, 5, "another configuration is another version");
    /* Its prefix is held to what it watches all the same. */
    step_count = 0;
    put(&bed, "{\"vertices\":[{\"name\":\"a\",\"prefix\":\"b/\",\"lambda\":\"relay\",\"config\":{\"from\":\"a/\"}}]}",
        &got);
    cr_assert_eq(got.status, SLUICE_UNPROCESSABLE);
    cr_assert_not_null(strstr(got.detail, "vertices[0].prefix is \"b/\", but relay watches \"a/\""), "%s", got.detail);
    cr_assert_eq(step_count, 0);
    bed_close(&bed);
    got_free(&got);
}

Test(graph, an_answer_is_put_again_however_much_it_tells_beside_the_document)
{
    struct bed bed;
    struct got got = {0};
    static char text[100000];
    open_bed(&bed, RELAY "," LAMBDA("dairy.a", "9", "{\\\"from\\\":\\\"a/\\\"}", "a/", ",\"image\":\"relay\""));
    snprintf(text, sizeof(text),
             "{\"name\":\"dairy\",\"state\":\"active\",\"stages\":[\"%090000d\"],\"vertices\":[%s]}", 0,
             VERTEX("a", "relay", "{\"from\":\"a/\"}"));
    put(&bed, text, &got);
    cr_assert_str_eq(got.detail, "the change came");
    cr_assert_eq(step_count, 1);
    bed_close(&bed);
    got_free(&got);
}

Test(graph, what_is_wrong_ends_it_before_the_map_is_changed)
{
    static const struct {
        const char *document, *words;
        enum sluice_status status;
    } bad[] = {
        {"{", "line 1", SLUICE_INVALID},
        {GRAPH(""), "vertices must be an array", SLUICE_INVALID},
        {GRAPH(VERTEX("a", "nobody", "{}")), "vertices[0].lambda: there is no lambda \"nobody\"", SLUICE_UNPROCESSABLE},
        {GRAPH(VERTEX("a", "old.a", "{}")), "vertices[0].lambda: \"old.a\" is a stage", SLUICE_UNPROCESSABLE},
        {GRAPH(VERTEX("a", "relay", "{\"from\":\"b/\"}")), "relay watches \"b/\"", SLUICE_UNPROCESSABLE},
        {GRAPH(VERTEX("a", "relay", "{\"from\":\"a/\"}") "," VERTEX("b", "relay", "{\"bad\":1}")),
         "vertices[1], \"b\": initialize refused: no", SLUICE_UNPROCESSABLE},
    };
    struct bed bed;
    struct got got = {0};
    refuse_config = "{\"bad\":1}";
    open_bed(&bed, RELAY "," LAMBDA("old.a", "9", "{}", "a/", ",\"image\":\"relay\""));
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        put(&bed, bad[i].document, &got);
        cr_assert_eq(got.status, bad[i].status, "%s", bad[i].document);
        cr_assert_not_null(strstr(got.detail, bad[i].words), "\"%s\" instead of \"%s\"", got.detail, bad[i].words);
    }
    for (unsigned i = 0; i < step_count; i++)
        cr_assert_neq(strncmp(steps[i], "change", 6), 0, "%s", steps[i]);
    bed_close(&bed);
    got_free(&got);
}

Test(graph, closing_in_the_middle_answers_it_once)
{
    struct bed bed;
    struct got got = {0};
    const struct sluice_call call = {0};
    open_bed(&bed, RELAY);
    sluice_graph_put(bed.client, &call, "dairy", GRAPH(VERTEX("a", "relay", "{\"from\":\"a/\"}")), got_answer, &got);
    bed_wait(&bed, &step_count, 2, 3000);
    bed_close(&bed);
    cr_assert_eq(got.calls, 1);
    cr_assert_eq(got.status, SLUICE_UNAVAILABLE);
    got_free(&got);
}

Test(graph, times_are_put_together_of_all_nodes_and_stages)
{
    struct bed bed;
    struct got got = {0};
    const struct sluice_call call = {0};
    node_says[0] = "[{\"name\":\"dairy.a\",\"times\":{\"a\":{\"sum_ns\":50000,\"buckets\":[1]},"
                   "\"end\":{\"sum_ns\":150000,\"buckets\":[0,1]}}},"
                   "{\"name\":\"dairy.b\",\"times\":{\"end\":{\"sum_ns\":150000,\"buckets\":[0,1]}}},"
                   "{\"name\":\"other.b\",\"times\":{\"end\":{\"sum_ns\":9,\"buckets\":[9]}}}]";
    node_says[1] = "[{\"name\":\"dairy.a\"}]"; /* of a release that does not count them */
    node_says[2] = "[{\"name\":\"dairy.b\",\"times\":{\"end\":{\"sum_ns\":400000,\"buckets\":[0,0,1]}}}]";
    bed_open(&bed, 3, serve);
    bed.lambdas = RELAY "],\"graphs\":[{\"name\":\"dairy\",\"document\":\"{\\\"vertices\\\":["
                        "{\\\"name\\\":\\\"a\\\",\\\"prefix\\\":\\\"a/\\\"},"
                        "{\\\"name\\\":\\\"end\\\",\\\"prefix\\\":\\\"e/\\\"},"
                        "{\\\"name\\\":\\\"idle\\\",\\\"prefix\\\":\\\"i/\\\"}]}\"}";
    bed_map(&bed, "", "", 5);
    bed_idle(&bed, 100);
    sluice_graph_get(bed.client, &call, "dairy", got_answer, &got);
    bed_run(&bed, &got.done, 5000);
    cr_assert_eq(got.status, SLUICE_OK, "%s", got.detail);
    cr_assert_not_null(strstr(got.json,
                              "\"times\":[{\"vertex\":\"a\",\"count\":1,\"p50_ns\":50000,\"p99_ns\":99000,\"nodes\":["
                              "{\"sum_ns\":50000,\"buckets\":[1],\"node\":1}]},"
                              "{\"vertex\":\"end\",\"count\":3,\"p50_ns\":175000,\"p99_ns\":491000,\"nodes\":["
                              "{\"sum_ns\":300000,\"buckets\":[0,2],\"node\":1},"
                              "{\"sum_ns\":400000,\"buckets\":[0,0,1],\"node\":3}]}]"),
                       "%s", got.json);
    bed_close(&bed);
    got_free(&got);
}

Test(graph, an_edge_has_what_the_stage_at_its_beginning_counts_and_the_lag_of_who_reads_at_its_end)
{
    struct bed bed;
    struct got got = {0};
    const struct sluice_call call = {0};
    node_says[0] =
        "[{\"name\":\"dairy.a\",\"version\":9,\"steps\":{\"b\":{\"sum_ns\":50000,\"buckets\":[1]}}},"
        "{\"name\":\"dairy.b\",\"version\":9,\"lag_ns\":70,\"steps\":{\"b\":{\"sum_ns\":9,\"buckets\":[9]}}}]";
    node_says[1] = "[{\"name\":\"dairy.a\",\"version\":9,\"steps\":{\"b\":{\"sum_ns\":150000,\"buckets\":[0,2]}}}]";
    node_says[2] = "[{\"name\":\"dairy.b\",\"version\":9,\"lag_ns\":500}]"; /* of a release that does not count them */
    bed_open(&bed, 3, serve);
    bed.lambdas = LAMBDA("dairy.a", "9", "{}", "a/", ",\"image\":\"x\"") "," LAMBDA(
        "dairy.b", "9", "{}", "b/",
        ",\"image\":\"x\"") "],\"graphs\":[{\"name\":\"dairy\",\"document\":\"{\\\"vertices\\\":["
                            "{\\\"name\\\":\\\"a\\\",\\\"prefix\\\":\\\"a/\\\",\\\"lambda\\\":\\\"x\\\"},"
                            "{\\\"name\\\":\\\"b\\\",\\\"prefix\\\":\\\"b/\\\",\\\"lambda\\\":\\\"x\\\"},"
                            "{\\\"name\\\":\\\"end\\\",\\\"prefix\\\":\\\"e/\\\"}],\\\"edges\\\":["
                            "{\\\"from\\\":\\\"a\\\",\\\"to\\\":\\\"b\\\"},"
                            "{\\\"from\\\":\\\"b\\\",\\\"to\\\":\\\"end\\\"}]}\"}";
    bed_map(&bed, "", "", 5);
    bed_idle(&bed, 100);
    sluice_graph_get(bed.client, &call, "dairy", got_answer, &got);
    bed_run(&bed, &got.done, 5000);
    cr_assert_eq(got.status, SLUICE_OK, "%s", got.detail);
    cr_assert_not_null(
        strstr(got.json, "\"flows\":["
                         "{\"from\":\"a\",\"to\":\"b\",\"count\":3,\"p50_ns\":125000,\"p99_ns\":198500,\"lag_ns\":500,"
                         "\"buckets\":[1,2]},"
                         "{\"from\":\"b\",\"to\":\"end\",\"count\":0,\"p50_ns\":0,\"p99_ns\":0,\"lag_ns\":null,"
                         "\"buckets\":[]}]"),
        "%s", got.json);
    bed_close(&bed);
    got_free(&got);
}

static void get_dairy(const char *lambdas, struct got *got)
{
    struct bed bed;
    const struct sluice_call call = {0};
    char text[4000];
    snprintf(text, sizeof(text),
             "%s],\"graphs\":[{\"name\":\"dairy\",\"document\":\"{\\\"vertices\\\":["
             "{\\\"name\\\":\\\"a\\\",\\\"prefix\\\":\\\"a/\\\",\\\"lambda\\\":\\\"relay\\\"},"
             "{\\\"name\\\":\\\"b\\\",\\\"prefix\\\":\\\"b/\\\",\\\"lambda\\\":\\\"other\\\"}]}\"}",
             lambdas);
    node_says[0] = "[{\"name\":\"dairy.b\",\"version\":9,\"state\":\"active\",\"events\":3}]";
    open_bed(&bed, text);
    got->done = false;
    sluice_graph_get(bed.client, &call, "dairy", got_answer, got);
    bed_run(&bed, &got->done, 5000);
    cr_assert_eq(got->status, SLUICE_OK, "%s", got->detail);
    bed_close(&bed);
}

Test(graph, a_vertex_that_has_lost_its_lambda_says_how_it_gets_one_again)
{
    struct got got = {0};
    get_dairy(LAMBDA("dairy.b", "9", "{}", "b/", ",\"image\":\"other\""), &got);
    cr_assert_not_null(strstr(got.json, "\"name\":\"dairy\",\"state\":\"missing\""), "%s", got.json);
    cr_assert_not_null(strstr(got.json, "\"vertex\":\"a\",\"name\":\"dairy.a\",\"version\":0,\"state\":\"missing\""),
                       "%s", got.json);
    cr_assert_not_null(strstr(got.json, "sluice lambda put FILE --name relay --for-graphs"), "%s", got.json);
    cr_assert_not_null(strstr(got.json, "\"state\":\"active\""), "the other one goes on: %s", got.json);
    get_dairy(RELAY "," LAMBDA("dairy.b", "9", "{}", "b/", ",\"image\":\"other\""), &got);
    cr_assert_null(strstr(got.json, "FILE"), "it has been uploaded by now: %s", got.json);
    cr_assert_not_null(strstr(got.json, "sluice graph apply - --name dairy"), "%s", got.json);
    got_free(&got);
}

Test(lambda, removing_one_by_force_is_said_to_the_map)
{
    struct bed bed;
    struct got got = {0};
    const struct sluice_call call = {0};
    open_bed(&bed, RELAY);
    for (unsigned force = 0; force < 2; force++) {
        got.done = false;
        sluice_lambda_delete(bed.client, &call, "relay", force != 0, got_answer, &got);
        bed_run(&bed, &got.done, 5000);
    }
    cr_assert_str_eq(steps[0], "change {\"change\":\"lambda_delete\",\"name\":\"relay\"}");
    cr_assert_str_eq(steps[1], "change {\"change\":\"lambda_delete\",\"name\":\"relay\",\"force\":true}");
    bed_close(&bed);
    got_free(&got);
}

Test(lambda, another_configuration_is_tried_with_the_file_that_is_there)
{
    struct bed bed;
    struct got got = {0};
    const struct sluice_call call = {0};
    open_bed(&bed, RELAY "," LAMBDA("old.a", "9", "{}", "a/", ",\"image\":\"relay\""));
    sluice_lambda_configure(bed.client, &call, "relay", "{\"from\":\"y/\"}", got_answer, &got);
    bed_run(&bed, &got.done, 5000);
    cr_assert_str_eq(steps[0], "get _sluice/lambdas/relay 4");
    cr_assert_str_eq(steps[1], "check {\"from\":\"y/\"} abc");
    cr_assert_str_eq(steps[2], "put _sluice/lambdas/relay");
    cr_assert_not_null(strstr(steps[3], "\"after\":4"), "nobody's upload is undone by it: %s", steps[3]);
    static const char *const names[] = {"old.a", "none", "relay"}, *const configs[] = {"{}", "{}", "[]"};
    static const enum sluice_status statuses[] = {SLUICE_CONFLICT, SLUICE_NOT_FOUND, SLUICE_INVALID};
    for (size_t i = 0; i < 3; i++) {
        got.done = false;
        sluice_lambda_configure(bed.client, &call, names[i], configs[i], got_answer, &got);
        bed_run(&bed, &got.done, 5000);
        cr_assert_eq(got.status, statuses[i], "%s: %s", names[i], got.detail);
    }
    cr_assert_eq(step_count, 4);
    bed_close(&bed);
    got_free(&got);
}

/* --- Where another client was faster than the map --- */

static void ask(struct bed *bed, unsigned which, struct got *got)
{
    const struct sluice_call call = {.timeout_ms = 3000};
    const struct sluice_lambda_parked parked = {.call = call, .name = "relay"};
    switch (which) {
    case 0:
        sluice_lambda_promote(bed->client, &call, "relay", got_answer, got);
        break;
    case 1:
        sluice_lambda_canary(bed->client, &call, "relay", 0.5, got_answer, got);
        break;
    case 2:
        sluice_lambda_canary_drop(bed->client, &call, "relay", got_answer, got);
        break;
    case 3:
        sluice_lambda_configure(bed->client, &call, "relay", "{}", got_answer, got);
        break;
    case 4:
        sluice_lambda_action(bed->client, &call, "relay", "rollback", got_answer, got);
        break;
    case 5:
        sluice_lambda_parked(bed->client, &parked, got_answer, got);
        break;
    case 6:
        sluice_lambda_get(bed->client, &call, "relay", got_answer, got);
        break;
    default:
        sluice_graph_put(bed->client, &call, "dairy", GRAPH(VERTEX("x", "relay", "{}")), got_answer, got);
        break;
    }
}

Test(lambda, what_was_uploaded_through_another_client_a_moment_ago_is_there)
{
    for (unsigned which = 0; which < 8; which++) {
        struct bed bed;
        struct got got = {0};
        open_bed(&bed, NULL);
        node_says[0] = "[]";
        bed.nodes[0].map_asked[0] = false; /* the news is on its way */
        bed.lambdas =
            LAMBDA("relay", "4", "{}", "x/", ",\"canary\":" LAMBDA("relay", "5", "{}", "x/", ",\"share\":50000"));
        bed_map(&bed, "", "", 5);
        ask(&bed, which, &got);
        bed_idle(&bed, 500);
        cr_assert_not(got.done, "%u: %s", which, got.detail);
        bed.nodes[0].map_asked[0] = true;
        bed_map(&bed, "", "", 5);
        bed_run(&bed, &got.done, 5000);
        cr_assert_neq(got.status, SLUICE_NOT_FOUND, "%u: %s", which, got.detail);
        cr_assert(which > 2 || strstr(steps[0], "\"version\":5") != NULL, "%s", steps[0]);
        bed_close(&bed);
        got_free(&got);
    }
}
