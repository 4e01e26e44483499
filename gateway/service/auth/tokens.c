/* The operations on stored tokens, and the creation of tickets. */
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/admin/mirror.h"
#include "core/base/text.h"
#include "gateway/service/admin/handlers__.h"
#include "gateway/service/auth/auth__.h"
#include "gateway/service/auth/tokens.h"
#include "gateway/text/parse.h"

#define TOKENS_MAX           10000u
#define TOKENS_PER_OWNER_MAX 1000u /* so that one team cannot use up the others' */
#define GRANTS_MAX           64u
#define GRANTS_BYTES_MAX     4096u
#define RECORD_BYTES_MAX     16384u
#define SUBJECT_BYTES_MAX    255u
#define LIFETIME_DAYS_MAX    3650u /* so that a Unix time such as 1830000000s is not taken for a duration */
#define TICKET_DEFAULT_NS    (600 * NS_PER_S)
#define TICKET_MAX_NS        (3600 * NS_PER_S)
#define TICKET_PLACEHOLDER   TICKET_TEXT_PREFIX "not-needed"

/* A call that waits for the store. */
struct job {
    struct service_call *call;
    struct auth *auth;
    char key[sizeof(TOKEN_KEY_PREFIX) + TOKEN_ID_LENGTH];
    char *record;                      /* what is being written; NULL: a deletion */
    char token[TOKEN_TEXT_LENGTH + 1]; /* of a creation */
    json_t *described;                 /* of a revocation */
    json_t *restored;                  /* the record from a backup */
    uint64_t expires_ns;
    struct auth_ticket ticket;
    uint8_t ticket_key[TICKET_KEY_BYTES];
};

static struct auth *auth_of(const struct service_call *call)
{
    return (struct auth *)(uintptr_t)call->service->auth;
}

static const char *id_of(const struct job *job)
{
    return job->key + strlen(TOKEN_KEY_PREFIX);
}

/* Takes the document. NULL: the call was refused, or there is no memory. */
static void respond(struct service_call *call, json_t *document)
{
    char *text = document != NULL ? json_dumps(document, JSON_COMPACT) : NULL;
    json_decref(document);
    if (text == NULL && call->status == SLUICE_OK)
        (void)service_no_memory(call);
    if (text != NULL)
        service_succeed(call, text);
    else
        service_fail(call, HANDLER_DONE(call));
    free(text);
}

static void finish(struct job *job, json_t *document)
{
    struct service_call *call = job->call;
    json_decref(job->described);
    json_decref(job->restored);
    free(job->record);
    OPENSSL_cleanse(job, sizeof(*job));
    free(job);
    respond(call, document);
}

static void fail_with(struct job *job, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OUTCOME_UNKNOWN)
        (void)service_refuse(job->call, answer->status, "the change may have been made; list the tokens to find out");
    else
        (void)service_refuse(job->call, answer->status, "%s", answer->detail);
    finish(job, NULL);
}

/* NULL: it has responded. */
static struct job *begin(struct service_call *call)
{
    struct job *job = calloc(1, sizeof(*job));
    if (job != NULL)
        *job = (struct job){.call = call, .auth = auth_of(call), .key = TOKEN_KEY_PREFIX};
    else
        respond(call, NULL);
    return job;
}

static void write_object(struct job *job, struct sluice_operation operation, sluice_done done)
{
    operation.key = job->key;
    operation.key_size = strlen(job->key);
    const struct sluice_write write = {
        .call = {.admin = true, .timeout_ms = TOKEN_WRITE_TIMEOUT_MS}, .operations = &operation, .operation_count = 1};
    sluice_write(job->call->service->client, &write, done, job);
}

static void read_object(struct job *job, sluice_done done)
{
    const struct sluice_get get = {.call = {.admin = true, .timeout_ms = job->call->store.timeout_ms},
                                   .key = job->key,
                                   .key_size = strlen(job->key)};
    sluice_get(job->call->service->client, &get, done, job);
}

/* --- Checks --- */

static bool passes(struct service_call *call, enum sluice_status status, const char *const *why)
{
    return status == SLUICE_OK || service_refuse(call, status, "%s", *why);
}

static bool has_tokens(struct service_call *call)
{
    return !auth_is_open(auth_of(call)) ||
           service_refuse(
               call, SLUICE_CONFLICT,
               "this gateway allows every request, so it does not manage tokens; start it with --tokens FILE");
}

static bool is_current(struct service_call *call)
{
    const char *why = NULL;
    return has_tokens(call) && passes(call, auth__stored_current(auth_of(call), &why), &why);
}

static bool read_duration(struct service_call *call, const char *text, uint64_t *out)
{
    if (parse_duration(text, NS_PER_S * 86400 * LIFETIME_DAYS_MAX, out))
        return true;
    return service_refuse(
        call, SLUICE_INVALID,
        "expires_in must be a whole number with the unit ms, s, m, h, d, w or y, such as 90d, and at most "
        "%ud; a point in time is RFC 3339 in expires_at",
        LIFETIME_DAYS_MAX);
}

/* Leaves `out` as it is if the call names no expiry. */
static bool read_expiry(struct service_call *call, uint64_t now, uint64_t *out)
{
    const char *in = service_text(call, "expires_in");
    uint64_t at = service_number(call, "expires_at"), duration = 0;
    if (in != NULL && at != 0)
        return service_refuse(call, SLUICE_INVALID, "give either expires_in or expires_at");
    if (in != NULL && !read_duration(call, in, &duration))
        return false;
    if (in != NULL || at != 0)
        *out = in != NULL ? now + duration : at;
    return true;
}

static bool refuse_time(struct service_call *call, enum sluice_status status, const char *sentence, uint64_t time_ns)
{
    char text[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(time_ns, text);
    return service_refuse(call, status, "%s %s", sentence, text);
}

static bool check_subject(struct service_call *call)
{
    const json_t *subject = json_object_get(call->arguments, "subject");
    const char *text = json_string_value(subject);
    size_t size = json_string_length(subject);
    bool good = size > 0 && size <= SUBJECT_BYTES_MAX && text_utf8_valid(text, size);
    for (size_t i = 0; good && i < size; i++)
        good = (unsigned char)text[i] >= 0x20 && text[i] != 0x7f;
    return good ||
           service_refuse(call, SLUICE_INVALID, "subject must be 1 to %u bytes of UTF-8 without control characters",
                          SUBJECT_BYTES_MAX);
}

static bool check_grants(struct service_call *call)
{
    const json_t *grants = json_object_get(call->arguments, "grants");
    size_t bytes = 0, count = json_array_size(grants);
    for (size_t i = 0; i < count; i++)
        bytes += json_string_length(json_array_get(grants, i));
    if (count == 0 || count > GRANTS_MAX || bytes > GRANTS_BYTES_MAX)
        return service_refuse(call, SLUICE_INVALID,
                              "a token has 1 to %u grants such as \"write:farm/\", with at most %u bytes in all",
                              GRANTS_MAX, GRANTS_BYTES_MAX);
    for (size_t i = 0; i < count; i++) {
        struct auth_grant grant;
        const char *wrong = auth__grant_parse(json_string_value(json_array_get(grants, i)), &grant);
        if (wrong != NULL)
            return service_refuse(call, SLUICE_INVALID, "grant %zu is not ROLE or ROLE:PREFIX: %s", i + 1, wrong);
        if (auth_pool(call->subject, AUTH_ADMIN, grant.prefix, grant.prefix_size, &wrong) != SLUICE_OK)
            return service_refuse(call, SLUICE_FORBIDDEN, "grant %zu needs a token with the role admin for %s", i + 1,
                                  grant.prefix_size > 0 ? "its prefix" : "everything");
    }
    return true;
}

/* Creations that are in flight are not counted, so the limits can be passed by that many. */
static bool check_count(struct service_call *call, struct auth_usage *usage)
{
    *usage = auth__stored_usage(call->subject);
    if (usage->all >= TOKENS_MAX)
        return service_refuse(call, SLUICE_CONFLICT, "a cluster stores at most %u tokens; revoke some", TOKENS_MAX);
    if (usage->owned >= TOKENS_PER_OWNER_MAX)
        return service_refuse(call, SLUICE_CONFLICT,
                              "at most %u tokens can descend from one admin of a prefix; revoke some",
                              TOKENS_PER_OWNER_MAX);
    return true;
}

static bool check_lifetime(struct service_call *call, uint64_t now, uint64_t expires_ns)
{
    unsigned depth;
    uint64_t own = auth__stored_expiry(call->subject, &depth);
    if (expires_ns <= now)
        return refuse_time(call, SLUICE_INVALID, "the expiry must be later than the cluster's time, which is", now);
    if (expires_ns != AUTH_NEVER && expires_ns > own)
        return refuse_time(call, SLUICE_FORBIDDEN, "a token cannot outlive the one that creates it, which expires at",
                           own);
    if (depth >= TOKEN_DEPTH_MAX)
        return service_refuse(
            call, SLUICE_CONFLICT,
            "a chain of tokens that create each other is limited to %u; use a token from earlier in the chain",
            TOKEN_DEPTH_MAX);
    return true;
}

/* --- Tokens --- */

static json_t *no_such_token(struct service_call *call)
{
    (void)service_refuse(call, SLUICE_NOT_FOUND, "there is no such token among those that this token may manage");
    return NULL;
}

static json_t *describe(struct job *job)
{
    json_t *found = auth__stored_describe(job->call->subject, id_of(job));
    json_t *token = json_incref(json_array_get(found, 0));
    const char *why = NULL;
    if (found != NULL && token == NULL && auth__stored_check(job->auth, id_of(job), &why) == SLUICE_UNAVAILABLE)
        (void)service_refuse(job->call, SLUICE_UNAVAILABLE, "%s", why);
    else if (found != NULL && token == NULL)
        (void)no_such_token(job->call);
    json_decref(found);
    return token;
}

/* The change holds on this gateway from the response on, without waiting for the watch. */
static void apply(struct job *job, const struct sluice_answer *written)
{
    const struct sluice_object object = {.key = job->key,
                                         .key_size = strlen(job->key),
                                         .data = job->record,
                                         .data_size = job->record != NULL ? strlen(job->record) : 0,
                                         .deleted = job->record == NULL,
                                         .time_ns = written->objects[0].time_ns};
    (void)auth__stored_apply(job->auth, &object, 0); /* without memory now, the watch brings it */
}

/* Takes the record, and adds the job's expiry to it. */
static void write_record(struct job *job, json_t *record, struct sluice_operation condition, sluice_done done)
{
    bool good =
        job->expires_ns == AUTH_NEVER ||
        json_object_set_new(record, "expires_ns", json_sprintf("%llu", (unsigned long long)job->expires_ns)) == 0;
    free(job->record);
    job->record = good && record != NULL ? json_dumps(record, JSON_COMPACT) : NULL;
    json_decref(record);
    if (job->record == NULL) {
        finish(job, NULL);
        return;
    }
    condition.kind = SLUICE_PUT;
    condition.content_type = "application/json";
    condition.content_type_size = strlen(condition.content_type);
    condition.data = job->record;
    condition.data_size = strlen(job->record);
    write_object(job, condition, done);
}

static void on_created(void *arg, const struct sluice_answer *answer)
{
    struct job *job = arg;
    if (answer->status != SLUICE_OK) {
        fail_with(job, answer);
        return;
    }
    apply(job, answer);
    json_t *token = describe(job);
    if (token != NULL && json_object_set_new(token, "token", json_string(job->token)) != 0) {
        json_decref(token);
        token = NULL;
    }
    finish(job, token);
}

void token__create(struct service_call *call)
{
    char id[TOKEN_ID_LENGTH + 1], verifier[2 * AUTH_DIGEST_BYTES + 1];
    struct auth_usage usage;
    struct job *job = begin(call);
    if (job == NULL)
        return;
    uint64_t now = auth__now_ns(job->auth);
    job->expires_ns = AUTH_NEVER;
    if (!has_tokens(call) || !check_subject(call) || !check_grants(call) || !read_expiry(call, now, &job->expires_ns) ||
        !is_current(call) || !check_lifetime(call, now, job->expires_ns) || !check_count(call, &usage) ||
        !auth__token_generate(now, id, job->token, verifier) ||
        json_object_set_new(call->arguments, "id", json_string(id)) != 0) { /* for the audit log */
        finish(job, NULL);
        return;
    }
    memcpy(job->key + strlen(TOKEN_KEY_PREFIX), id, sizeof(id));
    json_t *record =
        json_pack("{s:i, s:s, s:O, s:s, s:s, s:s*, s:s}", "format", 1, "subject", service_text(call, "subject"),
                  "grants", json_object_get(call->arguments, "grants"), "verifier", verifier, "created_by",
                  auth_subject_label(call->subject), "parent", auth_subject_id(call->subject), "owner", usage.owner);
    write_record(job, record, (struct sluice_operation){.if_absent = true}, on_created);
}

void token__list(struct service_call *call)
{
    respond(call, is_current(call) ? json_pack("{s:o}", "tokens", auth__stored_describe(call->subject, NULL)) : NULL);
}

void token__describe_caller(struct service_call *call)
{
    respond(call, json_pack("{s:s*, s:o}", "subject", auth_subject_label(call->subject), "grants",
                            auth__grants_describe(call->subject)));
}

/* For a call that names a token which the caller may manage. NULL: it has responded. */
static struct job *begin_with_token(struct service_call *call)
{
    const char *id = service_text(call, "id");
    struct job *job = begin(call);
    if (job == NULL)
        return NULL;
    if (!auth__is_token_id(id, strlen(id))) {
        /* It may be a whole token, which must not reach the audit log. */
        (void)json_object_del(call->arguments, "id");
        (void)service_refuse(call, SLUICE_INVALID, "a token's ID must be %u hex digits: the ID in sluice_ID_SECRET",
                             TOKEN_ID_LENGTH);
    } else if (has_tokens(call)) {
        memcpy(job->key + strlen(TOKEN_KEY_PREFIX), id, TOKEN_ID_LENGTH + 1);
        job->described = describe(job);
    }
    if (job->described != NULL)
        return job;
    finish(job, NULL);
    return NULL;
}

static bool is_missing(const struct sluice_answer *answer)
{
    return answer->status == SLUICE_NOT_FOUND || answer->status == SLUICE_DELETED;
}

static void on_revoked(void *arg, const struct sluice_answer *answer)
{
    struct job *job = arg;
    if (answer->status == SLUICE_OK) {
        apply(job, answer);
        finish(job, json_incref(job->described));
    } else if (is_missing(answer) || answer->status == SLUICE_CONDITION_FAILED) {
        finish(job, no_such_token(job->call));
    } else {
        fail_with(job, answer);
    }
}

void token__revoke(struct service_call *call)
{
    struct job *job = begin_with_token(call);
    if (job != NULL)
        write_object(job, (struct sluice_operation){.kind = SLUICE_DELETE, .if_present = true}, on_revoked);
}

static void on_record(void *arg, const struct sluice_answer *answer);

static void on_expiry_moved(void *arg, const struct sluice_answer *answer)
{
    struct job *job = arg;
    if (answer->status == SLUICE_OK) {
        apply(job, answer);
        finish(job, job->restored != NULL ? json_pack("{s:b}", "restored", true) : describe(job));
    } else if (answer->status == SLUICE_CONDITION_FAILED && !job->call->service->closing) {
        read_object(job, on_record);
    } else {
        fail_with(job, answer);
    }
}

static void on_record(void *arg, const struct sluice_answer *answer)
{
    struct job *job = arg;
    if (is_missing(answer)) {
        finish(job, no_such_token(job->call));
        return;
    }
    if (answer->status != SLUICE_OK) {
        fail_with(job, answer);
        return;
    }
    const struct sluice_object *object = &answer->objects[0];
    json_t *record = json_loadb(object->data, object->data_size, 0, NULL);
    const char *text = json_string_value(json_object_get(record, "expires_ns"));
    uint64_t before = AUTH_NEVER;
    /* The earlier time stays, so that the call can be repeated and never extends a token. */
    if (text != NULL && clock_parse(text, strlen(text), &before) && before < job->expires_ns)
        job->expires_ns = before;
    write_record(job, record,
                 (struct sluice_operation){.if_match = true, .if_version = object->version, .if_epoch = object->epoch},
                 on_expiry_moved);
}

void token__expire(struct service_call *call)
{
    struct job *job = begin_with_token(call);
    if (job == NULL)
        return;
    job->expires_ns = auth__now_ns(job->auth);
    if (read_expiry(call, job->expires_ns, &job->expires_ns))
        read_object(job, on_record);
    else
        finish(job, NULL);
}

/* --- Restores --- */

static void on_restore_read(void *arg, const struct sluice_answer *answer)
{
    struct job *job = arg;
    struct auth_usage usage;
    if (answer->status == SLUICE_DELETED)
        finish(job, json_pack("{s:b}", "restored", false));
    else if (answer->status != SLUICE_NOT_FOUND)
        on_record(job, answer);
    else if (check_count(job->call, &usage))
        write_record(job, json_incref(job->restored), (struct sluice_operation){.if_absent = true}, on_expiry_moved);
    else
        finish(job, NULL);
}

/* An image brings its tokens to any gateway, also to one that manages none or has not read them yet. */
static bool is_removal(const struct job *job)
{
    const struct map *map = sluice__map(job->call->service->client);
    return json_is_object(job->restored) && json_object_size(job->restored) == 0 && map != NULL &&
           map->image.phase == MAP_IMAGE_PAUSED;
}

static void on_removed(void *arg, const struct sluice_answer *answer)
{
    struct job *job = arg;
    if (answer->status == SLUICE_OK || is_missing(answer) || answer->status == SLUICE_CONDITION_FAILED)
        finish(job, json_pack("{s:b}", "restored", false));
    else
        fail_with(job, answer);
}

static bool read_restored(struct job *job, const void *record, size_t size)
{
    struct service_call *call = job->call;
    const char *id = service_text(call, "token_id");
    if (!auth__is_token_id(id, strlen(id))) {
        (void)json_object_del(call->arguments, "token_id"); /* as in begin_with_token */
        return service_refuse(call, SLUICE_INVALID, "token_id must be %u hex digits", TOKEN_ID_LENGTH);
    }
    if (!service_check(call))
        return false;
    job->restored = size <= RECORD_BYTES_MAX ? json_loadb(record, size, JSON_REJECT_DUPLICATES, NULL) : NULL;
    const bool removes = is_removal(job);
    if (!removes && !has_tokens(call))
        return false;
    /* Otherwise a stored token could make one that outlives it. */
    if (call->subject->kind == AUTH_KIND_STORED)
        return service_refuse(call, SLUICE_FORBIDDEN, "restoring a token needs a token from the gateway's token file");
    memcpy(job->key + strlen(TOKEN_KEY_PREFIX), id, TOKEN_ID_LENGTH + 1);
    return removes || auth__stored_valid(job->auth, job->restored, &job->expires_ns) ||
           service_refuse(call, SLUICE_INVALID, "the body must be a token's record of at most %u bytes",
                          RECORD_BYTES_MAX);
}

void service_restore_token(struct service_call *call, const void *record, size_t size, sluice_done done, void *arg)
{
    call->done = done;
    call->arg = arg;
    struct job *job = begin(call);
    if (job == NULL)
        return;
    if (!read_restored(job, record, size))
        finish(job, NULL);
    else if (is_removal(job))
        write_object(job, (struct sluice_operation){.kind = SLUICE_DELETE, .if_present = true}, on_removed);
    else
        read_object(job, on_restore_read);
}

/* --- Tickets --- */

static bool read_scope(struct service_call *call, struct auth_ticket *out)
{
    const char *key = service_text(call, "key"), *prefix = service_text(call, "prefix"), *why = NULL;
    if ((key == NULL) == (prefix == NULL))
        return service_refuse(call, SLUICE_INVALID,
                              "a ticket is for either a key or a prefix; the prefix / is all keys");
    *out = (struct auth_ticket){.scope = key, .scope_size = key != NULL ? strlen(key) : 0, .one_key = key != NULL};
    if (prefix != NULL) {
        struct auth_grant grant;
        bool empty = prefix[0] == '\0' || strcmp(prefix, "//") == 0;
        const char *wrong = empty ? "it is empty; the prefix / is all keys" : auth__grant_read("read", prefix, &grant);
        if (wrong == NULL && prefix[strlen(prefix) - 1] == '*')
            wrong = "it is not a pattern; leave out the *";
        if (wrong != NULL)
            return service_refuse(call, SLUICE_INVALID, "the prefix is malformed: %s", wrong);
        out->scope = grant.prefix;
        out->scope_size = grant.prefix_size;
    }
    if (auth_internal(out->scope, strlen(out->scope)) || (prefix != NULL && strcmp(out->scope, "_sluice") == 0))
        return service_refuse(call, SLUICE_FORBIDDEN, "a ticket cannot read keys below _sluice/");
    return passes(call, auth__ticket_allowed(call->subject, out, &why), &why);
}

static bool read_ticket(struct service_call *call, struct auth_ticket *out)
{
    unsigned depth;
    const char *in = service_text(call, "expires_in");
    uint64_t duration = TICKET_DEFAULT_NS, own = auth__stored_expiry(call->subject, &depth);
    if (!read_scope(call, out) || (in != NULL && !read_duration(call, in, &duration)))
        return false;
    if (duration == 0 || duration > TICKET_MAX_NS)
        return service_refuse(call, SLUICE_INVALID, "a ticket lasts from 1ms to 1h");
    out->expires_ns = sluice_now_ns(call->service->client) + duration;
    if (own < out->expires_ns)
        out->expires_ns = own;
    return true;
}

/* False: the gateway does not have the ticket key, and the job goes on. */
static bool issue(struct job *job)
{
    struct bytes text = {0};
    char expires[CLOCK_TEXT_BYTES];
    enum sluice_status status = auth_is_open(job->auth) ? bytes_printf(&text, TICKET_PLACEHOLDER)
                                                        : auth__ticket_seal(job->call->subject, &job->ticket, &text);
    if (status == SLUICE_NOT_FOUND)
        return false;
    clock_format_rfc3339(job->ticket.expires_ns, expires);
    finish(job, status == SLUICE_OK ? json_pack("{s:s%, s:s}", "ticket", text.data, text.size, "expires_at", expires)
                                    : NULL);
    bytes_free(&text);
    return true;
}

static void on_ticket_key(void *arg, const struct sluice_answer *answer)
{
    struct job *job = arg;
    if (answer->status != SLUICE_OK) {
        fail_with(job, answer);
    } else if (!auth__stored_apply(job->auth, &answer->objects[0], 0) || !issue(job)) {
        (void)service_refuse(job->call, SLUICE_UNAVAILABLE,
                             "this gateway cannot use the cluster's ticket key; try again");
        finish(job, NULL);
    }
}

/* Whichever gateway wrote it, the stored key is the one that counts. */
static void on_ticket_key_offered(void *arg, const struct sluice_answer *answer)
{
    struct job *job = arg;
    if ((answer->status == SLUICE_OK || answer->status == SLUICE_CONDITION_FAILED) && !job->call->service->closing) {
        read_object(job, on_ticket_key);
        return;
    }
    (void)service_refuse(job->call, SLUICE_UNAVAILABLE, "cannot store the cluster's ticket key: %s", answer->detail);
    finish(job, NULL);
}

void ticket__create(struct service_call *call)
{
    struct job *job = begin(call);
    if (job == NULL)
        return;
    if (!read_ticket(call, &job->ticket)) {
        finish(job, NULL);
        return;
    }
    if (issue(job))
        return;
    if (RAND_priv_bytes(job->ticket_key, sizeof(job->ticket_key)) != 1) {
        finish(job, NULL);
        return;
    }
    (void)snprintf(job->key, sizeof(job->key), TOKEN_KEY_PREFIX TICKET_KEY_NAME);
    write_object(
        job,
        (struct sluice_operation){
            .kind = SLUICE_PUT, .data = job->ticket_key, .data_size = sizeof(job->ticket_key), .if_absent = true},
        on_ticket_key_offered);
}
