/* The client of a run. Its threads share one libsluice client, as those of a node do. */
#include <elf.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#include "api/sluice_bulk.h"
#include "node/lambda/inner.h"
#include "tests/sim/platform/threads.h"
#include "tests/sim/results/results.h"

constexpr uint64_t RETRY_NS = 100 * NS_PER_MS;
constexpr uint64_t PATIENCE_NS = 120 * NS_PER_S;
constexpr size_t IMPORT_ROWS_MAX = 16;

struct call {
    void (*send)(struct sluice_client *client, struct call *self);
    const void *request;
    uint32_t flags;
    struct rows *rows; /* gets the objects of the answer; may be NULL */
    bool keeps_deleted;
    /* The answer. */
    struct inner_call *waiting;
    enum sluice_status status;
    uint64_t at_ns;
    char detail[256], cursor[2048];
    json_t *json;
};

static struct inner *inner;

void rows_add(struct rows *self, struct row row)
{
    if ((self->count & (self->count - 1)) == 0)
        self->items = reallocarray(self->items, 2 * self->count + 1, sizeof(row));
    ASSERT(self->items != nullptr);
    self->items[self->count++] = row;
}

void rows_free(struct rows *self)
{
    free(self->items);
    *self = (struct rows){};
}

static bool has_no_round(struct sluice_client *, void *)
{
    return false;
}

void calls_open()
{
    const char *nodes[] = {sim_address(1), sim_address(2), sim_address(3)};
    const struct sluice_options options = {.size = sizeof(options), .nodes = nodes, .node_count = sim.node_count};
    ASSERT(sim.node_count <= 3 && inner_create(&options, has_no_round, nullptr, &inner) == SLUICE_OK);
}

static void answered(void *arg, const struct sluice_answer *answer)
{
    struct call *self = arg;
    self->status = answer->status;
    self->at_ns = answer->at_ns;
    (void)snprintf(self->detail, sizeof(self->detail), "%s", answer->detail);
    (void)snprintf(self->cursor, sizeof(self->cursor), "%s", answer->cursor ?: "");
    json_decref(self->json);
    self->json = answer->json != nullptr ? json_loads(answer->json, 0, nullptr) : nullptr;
    for (size_t i = 0; self->rows != nullptr && answer->status == SLUICE_OK && i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        struct row row = {.time_ns = object->object_time_ns,
                          .version = object->version,
                          .value = stage_number(object->data, object->data_size)};
        (void)snprintf(row.key, sizeof(row.key), "%.*s", (int)object->key_size, object->key);
        if (!object->deleted || self->keeps_deleted)
            rows_add(self->rows, row);
    }
    inner_done(self->waiting);
}

static void start(struct sluice_client *client, struct inner_call *waiting)
{
    struct call *self = waiting->arg;
    self->waiting = waiting;
    self->send(client, self);
}

static void complete(struct call *self, const char *what)
{
    for (const uint64_t until = sim.now + PATIENCE_NS;; sim_thread_sleep(RETRY_NS)) {
        ASSERT(inner_run(inner, start, self));
        if (self->status == SLUICE_OK || self->status == SLUICE_NOT_FOUND)
            return;
        sim_say("%s fails: %s", what, self->detail);
        if (sim.now > until)
            sim_fail("liveness: %s keeps failing: %s: %s", what, sluice_status_code(self->status), self->detail);
    }
}

/* For calls whose answer is of no use. */
static void perform(struct call call, const char *what)
{
    complete(&call, what);
    json_decref(call.json);
}

static struct sluice_operation operation_of(const struct row *row, char text[24])
{
    return (struct sluice_operation){.kind = SLUICE_PUT,
                                     .key = row->key,
                                     .key_size = strlen(row->key),
                                     .data = text,
                                     .data_size = (size_t)snprintf(text, 24, "%" PRId64, row->value),
                                     .has_object_time = true,
                                     .object_time_ns = row->time_ns};
}

static void send_write(struct sluice_client *client, struct call *self)
{
    sluice_write(client, self->request, answered, self);
}

void calls_put(const struct row *row)
{
    char text[24];
    const struct sluice_operation operation = operation_of(row, text);
    const struct sluice_write request = {.operations = &operation, .operation_count = 1};
    perform((struct call){.send = send_write, .request = &request}, "a put");
}

static void send_import(struct sluice_client *client, struct call *self)
{
    sluice_import(client, self->request, self->flags, nullptr, answered, self);
}

void calls_import(const struct rows *rows, bool replaces)
{
    char texts[IMPORT_ROWS_MAX][24];
    struct sluice_operation records[IMPORT_ROWS_MAX];
    struct sluice_bulk_result result = {};
    ASSERT(rows->count <= IMPORT_ROWS_MAX);
    for (size_t i = 0; i < rows->count; i++)
        records[i] = operation_of(&rows->items[i], texts[i]);
    const struct sluice_put_many request = {
        .records = records, .record_count = rows->count, .backfill = true, .result = &result};
    perform((struct call){.send = send_import, .request = &request, .flags = replaces ? SLUICE_IMPORT_REPLACE : 0},
            "an import");
}

static void send_withdrawal(struct sluice_client *client, struct call *self)
{
    sluice_withdraw(client, self->request, answered, self);
}

void calls_withdraw(const char *key, uint64_t from_ns, uint64_t to_ns)
{
    const struct sluice_withdraw request = {.size = sizeof(request),
                                            .key = key,
                                            .key_size = strlen(key),
                                            .time_from_ns = from_ns,
                                            .time_to_ns = to_ns,
                                            .backfill = true};
    perform((struct call){.send = send_withdrawal, .request = &request}, "a withdrawal");
}

static void send_upload(struct sluice_client *client, struct call *self)
{
    sluice_lambda_upload(client, self->request, answered, self);
}

/* The file is the header of this program, without its segments. */
static struct sluice_value *file_create()
{
    extern const Elf64_Ehdr __ehdr_start;
    Elf64_Ehdr header = {.e_type = ET_DYN, .e_machine = __ehdr_start.e_machine, .e_phentsize = sizeof(Elf64_Phdr)};
    struct sluice_value *file = sluice_value_create(sizeof(header));
    ASSERT(file != nullptr);
    memcpy(header.e_ident, __ehdr_start.e_ident, EI_OSABI);
    memcpy(sluice_value_data(file), &header, sizeof(header));
    return file;
}

void calls_upload(const struct stage *stage, const char *backfill)
{
    char manifest[512];
    (void)snprintf(manifest, sizeof(manifest),
                   "{\"isolation\":\"inprocess\",\"config\":{\"stage\":%td,\"version\":%" PRId64 "}%s%s}",
                   stage - stages, stage->version, stage->options, backfill);
    const struct sluice_lambda_upload request = {.call.admin = true,
                                                 .name = stage->name,
                                                 .manifest_json = manifest,
                                                 .file = file_create(),
                                                 .file_size = sizeof(Elf64_Ehdr)};
    sim_say("upload %s: %s", stage->name, manifest);
    perform((struct call){.send = send_upload, .request = &request}, "an upload");
    sluice_value_unref(request.file);
}

static void send_list(struct sluice_client *client, struct call *self)
{
    sluice_list(client, self->request, answered, self);
}

struct rows calls_list(uint64_t *at_ns, bool deleted)
{
    struct rows rows = {};
    char cursor[sizeof((struct call){}.cursor)];
    struct sluice_list request = {.prefix = "", .at_ns = *at_ns, .values = true, .deleted = deleted};
    struct call call = {.send = send_list, .request = &request, .rows = &rows, .keeps_deleted = deleted};
    do {
        complete(&call, "a listing");
        request.cursor = memcpy(cursor, call.cursor, sizeof(cursor));
    } while (cursor[0] != '\0');
    *at_ns = call.at_ns;
    return rows;
}

static void send_history(struct sluice_client *client, struct call *self)
{
    sluice_history(client, self->request, answered, self);
}

void calls_history(const char *key, bool deleted, struct rows *rows)
{
    char cursor[sizeof((struct call){}.cursor)];
    struct sluice_history request = {.key = key, .key_size = strlen(key), .values = true, .by_object_time = true};
    struct call call = {.send = send_history, .request = &request, .rows = rows, .keeps_deleted = deleted};
    do {
        complete(&call, "a history");
        request.cursor = memcpy(cursor, call.cursor, sizeof(cursor));
    } while (cursor[0] != '\0');
}

static void send_status(struct sluice_client *client, struct call *self)
{
    sluice_lambda_get(client, &(struct sluice_call){.admin = true}, nullptr, answered, self);
}

json_t *calls_lambdas()
{
    struct call call = {.send = send_status};
    complete(&call, "the status of the lambdas");
    return call.json;
}
