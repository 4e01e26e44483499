/* Collects the inventory of a backup, one list after another, before the stream begins. The lists come from the API's
 * own operations. */
#include <stdlib.h>
#include <string.h>

#include "client/admin/mirror.h"
#include "core/base/panic.h"
#include "gateway/service/backup/archive__.h"
#include "gateway/service/call.h"
#include "protocol/backup/inventory.h"

struct archive_inventory {
    struct service_call call; /* with the subject of the backup's caller, who may read all keys */
    struct inventory_wanted wanted;
    enum inventory_list list; /* the one that is being read */
    json_t *document, *tokens;
};

struct archive_inventory *archive__create_inventory(const struct service_call *caller,
                                                    const struct archive_wanted *wanted)
{
    struct archive_inventory *self = malloc(sizeof(*self));
    if (self == NULL)
        return NULL;
    *self = (struct archive_inventory){
        .call = {.service = caller->service, .subject = auth_subject_ref(caller->subject)},
        .wanted = {.tokens = wanted->tokens, .mirrors = wanted->mirrors, .lambdas = wanted->lambdas},
        .document = json_object(),
        .tokens = json_array()};
    if (self->document != NULL && self->tokens != NULL)
        return self;
    archive__free_inventory(self);
    return NULL;
}

void archive__free_inventory(struct archive_inventory *self)
{
    if (self == NULL)
        return;
    json_decref(self->tokens);
    json_decref(self->document);
    auth_subject_release(self->call.subject);
    free(self);
}

bool archive__describe_inventory(const struct archive_inventory *self, json_t *content)
{
    return json_object_set(content, INVENTORY_MEMBER, self->document) == 0;
}

/* Ends the current list with the outcome of reading it. */
static void finish_list(struct archive_writer *writer, const struct sluice_answer *outcome, json_t *items)
{
    static const struct sluice_answer no_memory = {.status = SLUICE_MEMORY}, skipped = {.status = SLUICE_OK};
    struct archive_inventory *self = writer->inventory;
    if (outcome->status == SLUICE_OK && !inventory_add(self->document, self->list, self->wanted, items))
        outcome = &no_memory;
    if (inventory_need(self->list, self->wanted) == INVENTORY_OPTIONAL && !self->call.service->closing)
        outcome = &skipped;
    if (archive__over(writer, outcome))
        return;
    self->list++;
    archive__begin_stream(writer);
}

static void on_list(void *arg, const struct sluice_answer *answer)
{
    static const struct sluice_answer no_memory = {.status = SLUICE_MEMORY};
    struct archive_writer *writer = arg;
    json_auto_t *document = answer->status == SLUICE_OK ? json_loads(answer->json, 0, NULL) : NULL;
    finish_list(writer, answer->status == SLUICE_OK && document == NULL ? &no_memory : answer,
                json_object_get(document, inventory_name(writer->inventory->list)));
}

static const struct operation *operation_of(enum inventory_list list)
{
    const struct operation *operation = operation_table;
    while (strcmp(operation->method, "GET") != 0 || strncmp(operation->path, "/v1/", strlen("/v1/")) != 0 ||
           strcmp(operation->path + strlen("/v1/"), inventory_name(list)) != 0) {
        operation++;
        ASSERT(operation < operation_table + operation_count);
    }
    return operation;
}

/* --- Tokens --- */

static void ask_tokens(struct archive_writer *writer, const char *cursor);

/* False: a record cannot be read. */
static bool take_tokens(struct archive_inventory *self, const struct sluice_answer *page)
{
    for (const struct sluice_object *each = page->objects; each < page->objects + page->object_count; each++) {
        if (!inventory_is_token(each->key, each->key_size))
            continue;
        json_auto_t *record = self->wanted.tokens ? json_loadb(each->data, each->data_size, 0, NULL) : NULL;
        if ((self->wanted.tokens && record == NULL) ||
            !inventory_append_token(self->tokens, each->key, each->key_size, record))
            return false;
    }
    return true;
}

static void on_tokens(void *arg, const struct sluice_answer *answer)
{
    static const struct sluice_answer unreadable = {.status = SLUICE_INTERNAL,
                                                    .detail = "the record of a stored token cannot be read"};
    struct archive_writer *writer = arg;
    if (answer->status == SLUICE_OK && !take_tokens(writer->inventory, answer))
        answer = &unreadable;
    if (answer->status == SLUICE_OK && answer->cursor != NULL && !writer->given_up)
        ask_tokens(writer, answer->cursor);
    else
        finish_list(writer, answer, writer->inventory->tokens);
}

static void ask_tokens(struct archive_writer *writer, const char *cursor)
{
    struct sluice_list list = {.call = writer->call,
                               .prefix = INVENTORY_TOKEN_PREFIX,
                               .prefix_size = strlen(INVENTORY_TOKEN_PREFIX),
                               .cursor = cursor,
                               .values = writer->inventory->wanted.tokens};
    list.call.admin = true;
    sluice_list(writer->client, &list, on_tokens, writer);
}

/* --- The lists in turn --- */

static bool is_skipped(const struct archive_inventory *self)
{
    const char *why = NULL;
    const bool paused = sluice__map(self->call.service->client)->image.phase == MAP_IMAGE_PAUSED;
    return inventory_need(self->list, self->wanted) == INVENTORY_UNWANTED ||
           (self->list == INVENTORY_LAMBDAS && paused) || /* no lambda runs that could tell its backlog */
           (self->list == INVENTORY_TOKENS && auth_everything(self->call.subject, AUTH_ADMIN, &why) != SLUICE_OK);
}

bool archive__ask_inventory(struct archive_writer *writer)
{
    struct archive_inventory *self = writer->inventory;
    while (self->list < INVENTORY_LISTS && is_skipped(self))
        self->list++;
    if (self->list == INVENTORY_LISTS)
        return false;
    if (self->list == INVENTORY_TOKENS) {
        ask_tokens(writer, NULL);
    } else {
        self->call.operation = operation_of(self->list);
        self->call.store = writer->call;
        service_run(&self->call, on_list, writer);
    }
    return true;
}
