/* Serves clients' requests about lambdas: validating uploads, following logs, and status. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/resources/resources.h"
#include "core/shard/feed_time.h"
#include "node/lambda/lambda_env.h"
#include "protocol/lambda/files/model_trial.h"
#include "protocol/lambda/options/permissions.h"

/* ---- Uploads that are tried ---- */

static void check_answer(struct node *node, void *arg)
{
    struct node__check *check = arg;
    struct node__check **at = &node->lambdas->checks;
    while (*at != NULL && *at != check)
        at = &(*at)->next;
    if (*at == check)
        *at = check->next;
    if (check->link != NULL)
        host_reply(node->host, check->link, &check->header, check->status, 0, check->text,
                   check->text == NULL ? 0 : strlen(check->text));
    free(check->text);
    free(check);
}

static void checked(void *arg, enum sluice_status status, const char *text)
{
    struct node__check *check = arg;
    check->status = status;
    check->text = text == NULL ? NULL : strdup(text);
    (void)node__post_waiting(check->node, check_answer, check); /* otherwise lambdas__destroy frees it */
}

static void start_check(struct node *node, struct fabric_link *link, const struct wire_header *header,
                        const uint8_t *body)
{
    struct node__lambdas *self = node->lambdas;
    uint32_t config_size = 0;
    struct wire_signed proof = {0};
    const uint32_t proof_size = (header->flags & WIRE_FLAG_SIGNED) != 0 ? sizeof(proof) : 0;
    struct lambda_options wanted = {.profile = (header->flags & WIRE_FLAG_MODEL) != 0 ? LAMBDA_PROFILE_MODEL
                                                                                      : LAMBDA_PROFILE_STANDARD};
    const uint32_t limits_size = (header->flags & WIRE_FLAG_LIMITS) != 0 ? sizeof(wanted.limits) : 0;
    static const char malformed[] =
        "an upload is a 4-byte size, the configuration, the signature and the limits if any, and the shared object";
    if (header->body_size < 4 + proof_size + limits_size ||
        (memcpy(&config_size, body, 4), config_size > header->body_size - 4 - proof_size - limits_size)) {
        host_reply(node->host, link, header, SLUICE_INVALID, 0, malformed, sizeof(malformed) - 1);
        return;
    }
    /* The map says whose signature is needed, and the client may have changed that a moment ago. */
    if (node__map(node)->epoch < header->map_epoch) {
        static const char behind[] =
            "this node's cluster map is older than the client's; try again, or use another node";
        host_reply(node->host, link, header, SLUICE_STALE_MAP, 0, behind, sizeof(behind) - 1);
        return;
    }
    const uint32_t file_at = 4 + config_size + proof_size + limits_size;
    memcpy(&wanted.limits, body + file_at - limits_size, limits_size);
    struct signature_claim claim;
    memcpy(&proof, body + 4 + config_size, proof_size);
    proof.name[sizeof(proof.name) - 1] = proof.signature[sizeof(proof.signature) - 1] = '\0';
    signature_claim_make(node__map(node), proof.name, proof.signature, &claim);
    struct node__check *check = calloc(1, sizeof(*check));
    struct buf *file = buf_dup(body + file_at, header->body_size - file_at);
    enum sluice_status status = SLUICE_MEMORY;
    if (check != NULL && file != NULL) {
        *check = (struct node__check){.node = node, .link = link, .header = *header, .next = self->checks};
        self->checks = check;
        bool jailed = !node->options.allow_inprocess || (header->flags & WIRE_FLAG_ISOLATED) != 0;
        enum lambda_trust trust = (header->flags & WIRE_FLAG_OWNED) != 0 ? LAMBDA_OWNED
                                  : jailed                               ? LAMBDA_SANDBOXED
                                                                         : LAMBDA_TRUSTED;
        status = lambda_host_check(self->host, file, (const char *)body + 4, config_size, &claim, trust, &wanted,
                                   checked, check);
        if (status != SLUICE_OK)
            self->checks = check->next;
    }
    buf_unref(file);
    if (status == SLUICE_OK)
        return;
    free(check);
    const char *text = sluice_status_text(status);
    host_reply(node->host, link, header, status, 0, text, strlen(text));
}

/* ---- Logs that are followed ---- */

struct line {
    uint64_t tail;
    uint64_t time;
    size_t size;
    char text[];
};

static void send_line(struct node *node, void *arg)
{
    struct line *line = arg;
    struct node__tail *tail = node->lambdas->tails;
    while (tail != NULL && tail->number != line->tail)
        tail = tail->next;
    if (tail != NULL) {
        const struct wire_header header = {.magic = WIRE_MAGIC,
                                           .version = WIRE_VERSION,
                                           .type = WIRE_EVENT,
                                           .body_size = (uint32_t)line->size,
                                           .request_id = tail->request_id,
                                           .time = line->time,
                                           .node = node->options.id};
        const struct slice parts[2] = {{&header, sizeof(header)}, {line->text, line->size}};
        links__send_client(node, tail->link, parts, 2, NULL, 0, 0);
    }
    free(line);
}

/* Any thread. A line that finds no room is dropped: the log is for people. */
static void on_line(void *arg, uint64_t number, uint64_t time_ns, const char *text, size_t size)
{
    const struct node__tail *tail = arg;
    struct line *line = malloc(sizeof(*line) + size);
    (void)number;
    if (line == NULL)
        return;
    *line = (struct line){.tail = tail->number, .time = time_ns, .size = size};
    memcpy(line->text, text, size);
    if (!node__post(tail->node, send_line, line))
        free(line);
}

static void start_tail(struct node *node, struct fabric_link *link, const struct wire_header *header, const char *body)
{
    struct node__lambdas *self = node->lambdas;
    char name[LAMBDA_NAME_BYTES_MAX + 1];
    struct node__tail *tail = calloc(1, sizeof(*tail));
    snprintf(name, sizeof(name), "%.*s", (int)(header->body_size < sizeof(name) ? header->body_size : sizeof(name) - 1),
             body);
    enum sluice_status status = SLUICE_MEMORY;
    if (tail != NULL) {
        *tail = (struct node__tail){
            .node = node, .link = link, .request_id = header->request_id, .number = ++self->tails_made};
        status = lambda_host_log_subscribe(self->host, name, on_line, tail, &tail->subscription);
    }
    if (status == SLUICE_OK) {
        tail->next = self->tails;
        self->tails = tail;
        return;
    }
    free(tail);
    const char *text = status == SLUICE_NOT_FOUND ? "there is no such lambda on this node" : sluice_status_text(status);
    host_reply(node->host, link, header, status, 0, text, strlen(text));
}

void lambda_requests__drop_tails(struct node__lambdas *self, const struct fabric_link *link, uint64_t request_id)
{
    struct node__tail **at = &self->tails;
    while (*at != NULL) {
        struct node__tail *tail = *at;
        if ((link == NULL || tail->link == link) && (request_id == 0 || tail->request_id == request_id)) {
            *at = tail->next;
            lambda_log_unsubscribe(tail->subscription);
            free(tail);
        } else {
            at = &tail->next;
        }
    }
}

/* ---- Requests ---- */

static void note_trial(struct node *node, struct fabric_link *link, const struct wire_header *header, const void *body)
{
    struct model_trial trial = {0};
    if (header->body_size == sizeof(trial))
        memcpy(&trial, body, sizeof(trial));
    trial.upload[LARGE_ID_DIGITS] = trial.key[WIRE_KEY_BYTES_MAX] = '\0';
    trial.content_type[WIRE_CONTENT_TYPE_BYTES_MAX] = '\0';
    const bool valid =
        large_id_valid(trial.upload, strlen(trial.upload)) && trial.step != 0 && trial.step <= MODEL_TRIAL_END;
    const char *text = valid ? "{}" : "a trial names an upload and a step";
    if (valid)
        lambda_host_trial(node->lambdas->host, &trial);
    host_reply(node->host, link, header, valid ? SLUICE_OK : SLUICE_INVALID, 0, text, strlen(text));
}

/* Adds "closed_ns" and "outputs_epoch" to the cursors in one lambda's status, and frees the old text. NULL: no memory.
 */
static char *with_closed_times(struct host *host, char *text, uint64_t outputs_epoch)
{
    json_auto_t *status = json_loads(text, JSON_ALLOW_NUL, NULL);
    const json_t *cursors = json_object_get(json_array_get(status, 0), "cursors");
    free(text);
    for (size_t i = 0; i < json_array_size(cursors); i++) {
        json_t *cursor = json_array_get(cursors, i);
        const uint64_t closed = host_close_feeds(host, (uint32_t)json_integer_value(json_object_get(cursor, "shard")));
        if (json_object_set_new(cursor, "closed_ns", json_sprintf("%llu", (unsigned long long)closed)) != 0 ||
            json_object_set_new(cursor, "outputs_epoch", json_integer((json_int_t)outputs_epoch)) != 0)
            return NULL;
    }
    return json_dumps(status, JSON_COMPACT);
}

void lambdas__request(struct node *node, struct fabric_link *link, const struct wire_header *header, const void *body)
{
    struct node__lambdas *self = node->lambdas;
    if (self->closed || (header->type == WIRE_LAMBDA_CHECK && node__map(node) == NULL)) {
        static const char text[] = "the node is starting or stopping; try again";
        host_reply(node->host, link, header, SLUICE_UNAVAILABLE, 0, text, sizeof(text) - 1);
        return;
    }
    if (header->type == WIRE_LAMBDA_CHECK && node__map(node)->level < MAP_LEVEL &&
        node__map(node)->epoch < header->map_epoch) {
        static const char text[] = "the client's cluster map may have a higher level than this node's; try again";
        host_reply(node->host, link, header, SLUICE_AGAIN, 0, text, sizeof(text) - 1);
    } else if (header->type == WIRE_LAMBDA_CHECK) {
        start_check(node, link, header, body);
    } else if (header->type == WIRE_LAMBDA_LOG) {
        start_tail(node, link, header, body);
    } else if (header->type == WIRE_CALL_REPORTS) {
        lambda_calls__serve(self, link, header, body);
    } else if (header->type == WIRE_MODEL_TRIAL) {
        note_trial(node, link, header, body);
    } else if (header->type == WIRE_DIFFERENCE) {
        codecs__difference(self->codecs, link, header, body);
    } else if (header->type == WIRE_LAMBDA_RUN) {
        spread__serve(self, link, header, body);
    } else {
        char name[LAMBDA_NAME_BYTES_MAX + 1];
        snprintf(name, sizeof(name), "%.*s",
                 (int)(header->body_size < sizeof(name) ? header->body_size : sizeof(name) - 1),
                 header->body_size == 0 ? "" : (const char *)body);
        for (const struct node__feed *feed = self->feeds; feed != NULL; feed = feed->next)
            lambda_feed_reading(feed->sink, !feed->triggers && !feed->background.read &&
                                                (lambda_backfill__may_grow(feed) || host_feed_reading(feed->source)));
        char *text = lambda_host_status(self->host, header->body_size == 0 ? NULL : name);
        if (text != NULL &&
            header->body_size == strlen(name) + 1) /* a window or a join asks: see client/lambda/runs/pipeline.c */
            text = with_closed_times(node->host, text, lambda_host_outputs_epoch(self->host, name));
        else if (text != NULL)
            text = lambda_calls__add_cursors(self, name, text);
        /* Whoever hears that a version is active may put what only that one watches: by the end of this round it is
         * fed.
         */
        atomic_store(&self->changed, true);
        host_reply(node->host, link, header, text == NULL ? SLUICE_MEMORY : SLUICE_OK, 0, text,
                   text == NULL ? 0 : strlen(text));
        free(text);
    }
}

void lambdas__link_down(struct node *node, struct fabric_link *link)
{
    for (struct node__check *check = node->lambdas->checks; check != NULL; check = check->next)
        if (check->link == link)
            check->link = NULL;
    lambda_requests__drop_tails(node->lambdas, link, 0);
    spread__link_down(node->lambdas, link);
    codecs__link_down(node->lambdas->codecs, link);
}

void lambdas__cancel(struct node *node, struct fabric_link *link, uint64_t request_id)
{
    lambda_requests__drop_tails(node->lambdas, link, request_id);
}
