/* Events that lambdas have parked: read from the notes in the store, replayed and skipped. */
#include "protocol/lambda/parked.h"
#include "protocol/query/layout__.h"
#include "protocol/query/query.h"
#include "tests/unit/client/fake.h"

#define SIXTEEN "0123456789abcdef"
#define LAMBDAS                                                                                                        \
    "{\"name\":\"thumb\",\"version\":1,\"sha256\":\"" SIXTEEN SIXTEEN SIXTEEN SIXTEEN                                  \
    "\",\"config\":\"{}\",\"placement\":\"leader\",\"isolation\":\"inprocess\",\"enabled\":true,"                      \
    "\"registered_ns\":\"100\",\"size\":3,\"watches\":[]}"
#define NOTE(key, version)                                                                                             \
    "{\"key\":\"" key "\",\"version\":" #version ",\"shard\":3,\"revision\":9,\"time_ns\":150,\"error\":\"boom\"}"

/* What lies in the store, all of it in shard 1. */
static const struct fake_record notes[] = {
    {.key = "_sluice/parked/thumb/3.1.1.0", .value = NOTE("farm/a", 1), .version = 1, .time = 200},
    {.key = "_sluice/parked/thumb/3.1.2.0", .value = NOTE("farm/a", 2), .version = 1, .time = 200},
    {.key = "_sluice/parked/thumb/3.1.3.0",
     .value = NOTE("farm/b", 7),
     .version = 2,
     .time = 200,
     .type = PARKED_REPLAY_TYPE},
    {.key = "_sluice/parked/thumb/3.1.4.0",
     .value = NOTE("farm/c", 1),
     .version = 2,
     .time = 99,
     .type = PARKED_REPLAY_TYPE},
    {.key = "_sluice/parked/thumb/3.1.5.0", .value = NOTE("bell", 0), .version = 1, .time = 200},
    {.key = "_sluice/parked/thumbnail/3.1.5.0", .value = NOTE("farm/d", 1), .version = 1, .time = 200},
};
static char written[16][80]; /* "put 5.0 if 1" */
static unsigned write_count;
static bool faster, silent;

static void list_notes(struct fake *node, struct fabric_link *link, const struct wire_header *header,
                       const uint8_t *body)
{
    const struct wire_query *query = (const void *)body;
    const char *why = NULL;
    struct bytes out = {0};
    cr_assert_eq(query_decode(header->type, body, header->body_size, &(struct query){0}, &why), SLUICE_OK, "%s", why);
    cr_assert(header->flags & WIRE_FLAG_ADMIN);
    for (size_t i = 0; header->shard == 1 && i < sizeof(notes) / sizeof(notes[0]); i++)
        if (strncmp(notes[i].key, wire_query_key(query), query->key_size) == 0)
            fake_add(&out, &notes[i]);
    fake_reply(node, link, header, SLUICE_OK, 0, out.data, out.size);
    bytes_free(&out);
}

/* A replay's note is the stored one, with the time at which its event was parked. */
static void check_replay(const struct wire_operation_view *view)
{
    char expected[256] = "";
    for (const struct fake_record *note = notes; note < notes + sizeof(notes) / sizeof(notes[0]); note++)
        if (strlen(note->key) == view->operation->key_size && memcmp(note->key, view->key, strlen(note->key)) == 0)
            snprintf(expected, sizeof(expected), "%.*s,\"parked_ns\":%llu}", (int)strlen(note->value) - 1, note->value,
                     (unsigned long long)note->time);
    cr_assert_eq(view->operation->content_type_size, strlen(PARKED_REPLAY_TYPE));
    cr_assert_arr_eq(view->content_type, PARKED_REPLAY_TYPE, strlen(PARKED_REPLAY_TYPE));
    cr_assert_eq(view->operation->value_size, strlen(expected));
    cr_assert_arr_eq(view->value, expected, strlen(expected));
}

static void serve(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    struct wire_operation_view view = {0};
    size_t offset = 0;
    switch (header->type) {
    case WIRE_TIME:
        fake_reply(node, link, header, SLUICE_OK, 0, NULL, 0);
        break;
    case WIRE_LIST:
        if (!silent)
            list_notes(node, link, header, body);
        break;
    case WIRE_LAMBDA_STATUS:
        fake_reply(node, link, header, SLUICE_OK, 0, "[]", 2);
        break;
    case WIRE_WRITE:
        cr_assert_eq(wire_command_read(body, header->body_size, &command, &why), SLUICE_OK);
        cr_assert(wire_operation_next(command, &offset, &view));
        cr_assert_lt(write_count, 16);
        bool put = view.operation->kind == WIRE_PUT;
        if (put)
            check_replay(&view);
        snprintf(written[write_count++], sizeof(written[0]), "%s %.*s if %llu", put ? "put" : "delete",
                 (int)view.operation->key_size - 25, view.key + 25, (unsigned long long)view.operation->if_version);
        if (faster)
            fake_refuse(node, link, header, SLUICE_CONDITION_FAILED, "it has changed");
        else
            fake_written(node, link, header, body);
        break;
    default:
        break;
    }
}

static void open_bed(struct bed *bed)
{
    bed_open(bed, 1, serve);
    bed->lambdas = LAMBDAS;
    bed_map(bed, "", "", 5);
    bed_idle(bed, 100);
}

static void change(struct bed *bed, const char *name, const char *key, uint64_t version, bool skip, struct got *got)
{
    const struct sluice_lambda_parked request = {
        .name = name, .key = key, .key_size = key == NULL ? 0 : strlen(key), .version = version, .skip = skip};
    got->done = false;
    write_count = 0;
    sluice_lambda_parked(bed->client, &request, got_answer, got);
    bed_run(bed, &got->done, 8000);
}

static bool was_written(const char *what)
{
    for (unsigned i = 0; i < write_count; i++)
        if (strcmp(written[i], what) == 0)
            return true;
    return false;
}

Test(parked, a_lambdas_status_shows_them)
{
    struct bed bed;
    struct got got = {0};
    const struct sluice_call call = {0};
    open_bed(&bed);
    sluice_lambda_get(bed.client, &call, "thumb", got_answer, &got);
    bed_run(&bed, &got.done, 5000);
    cr_assert_eq(got.status, SLUICE_OK, "%s", got.detail);
    cr_assert_not_null(strstr(got.json, "\"parked\":5"), "%s", got.json);
    cr_assert_not_null(strstr(got.json,
                              "{\"key\":\"farm/a\",\"version\":1,\"shard\":3,\"revision\":9,\"error\":\"boom\","
                              "\"at\":\"1970-01-01T00:00:00.000000200Z\",\"at_ns\":\"200\",\"replaying\":false,"
                              "\"retry\":\"manual\"}"),
                       "%s", got.json);
    cr_assert_not_null(strstr(got.json, "\"at_ns\":\"200\",\"replaying\":true"), "%s", got.json);
    cr_assert_not_null(strstr(got.json, "\"at_ns\":\"99\",\"replaying\":false"), "asked of a former lambda: %s",
                       got.json);
    cr_assert_null(strstr(got.json, "farm/d"), "another lambda's");
    got.done = false;
    sluice_lambda_get(bed.client, &call, NULL, got_answer, &got);
    bed_run(&bed, &got.done, 5000);
    cr_assert_not_null(strstr(got.json, "\"parked\":5"), "%s", got.json);
    silent = true;
    got.done = false;
    sluice_lambda_get(bed.client, &call, "thumb", got_answer, &got);
    bed_run(&bed, &got.done, 5000);
    cr_assert_eq(got.status, SLUICE_OK, "a shard that is silent takes nothing else away");
    cr_assert_null(strstr(got.json, "parked_events"), "%s", got.json);
    bed_close(&bed);
    got_free(&got);
}

Test(parked, one_is_replayed_or_those_of_a_key_or_all)
{
    struct bed bed;
    struct got got = {0};
    open_bed(&bed);
    change(&bed, "thumb", "farm/a", 2, false, &got);
    cr_assert_eq(got.status, SLUICE_OK, "%s", got.detail);
    cr_assert_str_eq(got.json, "{\"name\":\"thumb\",\"events\":1}");
    cr_assert(write_count == 1 && was_written("put 2.0 if 1"), "%s", written[0]);
    change(&bed, "thumb", "farm/a", 0, false, &got);
    cr_assert_str_eq(got.json, "{\"name\":\"thumb\",\"events\":2}");
    change(&bed, "thumb", NULL, 0, false, &got);
    cr_assert_str_eq(got.json, "{\"name\":\"thumb\",\"events\":3}");
    cr_assert(was_written("put 4.0 if 2"), "what a former lambda was asked for");
    cr_assert_not(was_written("put 3.0 if 2"), "what is being replayed");
    cr_assert_not(was_written("put 5.0 if 1"), "what was stored nowhere");
    change(&bed, "thumb", NULL, 0, true, &got);
    cr_assert_str_eq(got.json, "{\"name\":\"thumb\",\"events\":4}");
    cr_assert(was_written("delete 5.0 if 1"));
    bed_close(&bed);
    got_free(&got);
}

Test(parked, what_is_not_there_or_not_possible_is_said)
{
    struct bed bed;
    struct got got = {0};
    open_bed(&bed);
    change(&bed, "none", NULL, 0, false, &got);
    cr_assert_eq(got.status, SLUICE_NOT_FOUND);
    change(&bed, "thumb", "farm/a", 3, false, &got);
    cr_assert_eq(got.status, SLUICE_NOT_FOUND);
    change(&bed, "thumb", "farm/b", 7, false, &got);
    cr_assert_eq(got.status, SLUICE_CONFLICT);
    change(&bed, "thumb", "farm/b", 7, true, &got);
    cr_assert_eq(got.status, SLUICE_CONFLICT, "it is at work");
    change(&bed, "thumb", "bell", 0, false, &got);
    cr_assert_eq(got.status, SLUICE_CONFLICT);
    cr_assert_not_null(strstr(got.detail, "trigger pool"));
    cr_assert_eq(write_count, 0);
    faster = true;
    change(&bed, "thumb", "farm/a", 1, false, &got);
    cr_assert_eq(got.status, SLUICE_NOT_FOUND, "somebody else was faster");
    cr_assert_eq(write_count, 1);
    silent = true;
    change(&bed, "thumb", NULL, 0, false, &got);
    cr_assert_neq(got.status, SLUICE_OK);
    bed_close(&bed);
    got_free(&got);
}

Test(parked, closing_in_the_middle_answers)
{
    struct bed bed;
    struct got got = {0};
    silent = true;
    open_bed(&bed);
    const struct sluice_lambda_parked request = {.name = "thumb"};
    sluice_lambda_parked(bed.client, &request, got_answer, &got);
    bed_idle(&bed, 100);
    bed_close(&bed);
    cr_assert_eq(got.calls, 1);
    cr_assert_eq(got.status, SLUICE_UNAVAILABLE);
    got_free(&got);
}
