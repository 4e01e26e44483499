#include "gateway/service/auth/audit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/metrics/prometheus.h"
#include "core/base/text.h"
#include "gateway/service/auth/auth__.h"
#include "gateway/service/auth/log_file.h"
#include "gateway/service/call.h"

#define DENIAL_INTERVAL_NS (10 * NS_PER_MS)
#define DENIAL_BURST       1000u
#define ARGUMENT_BYTES_MAX 8192u

struct audit {
    struct log_file *audit, *access; /* NULL: off. They are the same if their paths are. */
    _Atomic uint64_t denials_until_ns;
};

enum sluice_status audit_create(const struct gateway_options *options, struct audit **out, char *error,
                                size_t error_size)
{
    const char *audit = options->audit_log_path, *access = options->access_log_path;
    *out = NULL;
    if (audit == NULL && access == NULL)
        return SLUICE_OK;
    struct audit *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        (void)snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    enum sluice_status status = audit != NULL ? log_file_create(audit, &self->audit, error, error_size) : SLUICE_OK;
    if (audit != NULL && access != NULL && strcmp(audit, access) == 0)
        self->access = self->audit;
    else if (status == SLUICE_OK && access != NULL)
        status = log_file_create(access, &self->access, error, error_size);
    if (status == SLUICE_OK)
        *out = self;
    else
        audit_destroy(self);
    return status;
}

void audit_destroy(struct audit *self)
{
    if (self == NULL)
        return;
    if (self->access != self->audit)
        log_file_destroy(self->access);
    log_file_destroy(self->audit);
    free(self);
}

void audit_target(struct service_call *call, const char *name, size_t size, bool refused)
{
    if (call->service->audit == NULL || (call->facts.target != NULL && !refused))
        return;
    free(call->facts.target);
    call->facts.target = strndup(name, size < KEY_BYTES_MAX ? size : KEY_BYTES_MAX);
}

/* --- Lines --- */

static void emit_member(struct emit *out, const char *name, const char *text)
{
    if (text == NULL)
        return;
    emit_text(out, ",\"");
    emit_text(out, name);
    emit_text(out, "\":");
    emit_string(out, text, strlen(text));
}

static void emit_value(struct emit *out, const json_t *value)
{
    if (json_is_string(value) && json_string_length(value) <= ARGUMENT_BYTES_MAX) {
        emit_string(out, json_string_value(value), json_string_length(value)); /* it need not be UTF-8 */
        return;
    }
    char text[ARGUMENT_BYTES_MAX];
    size_t size = json_dumpb(value, text, sizeof(text), JSON_COMPACT | JSON_ENCODE_ANY);
    if (size > 0 && size <= sizeof(text))
        emit_bytes(out, text, size);
    else
        emit_text(out, "\"(left out)\"");
}

static bool asks_for_dry_run(const char *name, const json_t *value)
{
    if (!json_is_string(value) || (strcmp(name, "manifest") != 0 && strcmp(name, "definition") != 0))
        return false;
    json_auto_t *document = json_loads(json_string_value(value), JSON_REJECT_DUPLICATES, NULL);
    return json_is_true(json_object_get(document, "dry_run"));
}

static void emit_arguments(struct emit *out, const struct service_call *call)
{
    const char *name, *separator = ",\"arguments\":{";
    const json_t *value;
    json_object_foreach(call->arguments, name, value)
    {
        if (asks_for_dry_run(name, value)) {
            emit_text(out, separator);
            emit_text(out, "\"dry_run\":true");
            separator = ",";
        }
        const struct parameter *parameter = operation_parameter(call->operation, name);
        /* Documents can hold secrets, and a private key may be sent in place of a public one. */
        if ((parameter != NULL && parameter->place == IN_BODY) || strcmp(name, "public_key") == 0)
            continue;
        emit_text(out, separator);
        emit_string(out, name, strlen(name));
        emit_char(out, ':');
        emit_value(out, value);
        separator = ",";
    }
    if (strcmp(separator, ",") == 0)
        emit_char(out, '}');
}

/* Overwrites what follows `prefix` and `kept` more characters, if that makes a word of at least 64 characters. */
static void mask(struct bytes *line, const char *prefix, size_t kept)
{
    static const char word[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
    char *at = (char *)line->data, *end = at + line->size;
    while ((at = memmem(at, (size_t)(end - at), prefix, strlen(prefix))) != NULL) {
        size_t length = strspn(at, word), shown = strlen(prefix) + kept; /* the line feed ends it at the latest */
        if (length >= 64)
            memset(at + shown, '*', length - shown);
        at += length;
    }
}

static bool is_denial(const struct service_call *call)
{
    return call->status == SLUICE_UNAUTHENTICATED || call->status == SLUICE_FORBIDDEN;
}

static void emit_line(struct emit *out, const struct service_call *call, const char *event)
{
    const struct audit_facts *facts = &call->facts;
    const struct operation *operation = call->operation;
    char time[EMIT_TIME_BYTES];
    emit_time_text(clock_realtime_ns(), time);
    emit_text(out, "{\"time\":");
    emit_string(out, time, strlen(time));
    emit_member(out, "event", event);
    emit_member(out, "transport", facts->transport);
    emit_member(out, "peer", facts->peer);
    emit_member(out, "operation", operation != NULL ? operation->name : NULL);
    if (call->subject != NULL) {
        emit_member(out, "subject", auth_subject_label(call->subject));
        emit_member(out, "token_id", auth_subject_id(call->subject));
        if (auth_subject_is_ticket(call->subject))
            emit_text(out, ",\"ticket\":true");
    }
    emit_member(out, "target", facts->target);
    /* A file token that was sent in place of a token's ID could not be recognized and masked. */
    if (facts->path != NULL && facts->target == NULL && call->arguments == NULL &&
        (facts->path_size < 10 || memcmp(facts->path, "/v1/tokens", 10) != 0)) {
        emit_text(out, ",\"path\":");
        emit_string(out, facts->path, facts->path_size);
    }
    if (operation != NULL && (operation->run != NULL || operation->scope == SCOPE_EVERYTHING))
        emit_arguments(out, call);
    else if (facts->backfills)
        emit_text(out, ",\"arguments\":{\"backfill\":true}");
    else if (facts->corrects)
        emit_text(out, ",\"arguments\":{\"replace\":true}");
    emit_member(out, "code",
                facts->aborted && call->status == SLUICE_OK ? "aborted" : sluice_status_code(call->status));
    if (facts->http_status != 0) {
        emit_text(out, ",\"status\":");
        emit_u64(out, facts->http_status);
    }
    emit_member(out, "reason", is_denial(call) && call->why[0] != '\0' ? call->why : NULL);
    emit_text(out, ",\"duration_us\":");
    emit_u64(out, (clock_monotonic_ns() - facts->started_ns) / NS_PER_US);
    emit_text(out, "}\n");
}

static void write_line(struct log_file *file, const struct service_call *call, const char *event, bool important)
{
    struct emit line = {0};
    emit_line(&line, call, event);
    if (line.failed) {
        log_file_drop(file);
    } else {
        /* A client can put a credential where it does not belong, as in /v1/objects/KEY&ticket=…. */
        mask(&line.out, TICKET_TEXT_PREFIX, 0);
        mask(&line.out, TOKEN_TEXT_PREFIX, TOKEN_ID_LENGTH);
        log_file_append(file, line.out.data, line.out.size, important);
    }
    emit_free(&line);
}

/* --- Which calls --- */

/* The generic cell rate algorithm: each denial moves a time forward, which may lead the clock by a burst. */
static bool admits_denial(struct audit *self)
{
    uint64_t now = clock_monotonic_ns(), until = atomic_load(&self->denials_until_ns);
    do {
        if (until >= now + DENIAL_BURST * DENIAL_INTERVAL_NS)
            return false;
    } while (!atomic_compare_exchange_weak(&self->denials_until_ns, &until,
                                           (until > now ? until : now) + DENIAL_INTERVAL_NS));
    return true;
}

static void write_audit(struct audit *self, const struct service_call *call)
{
    const struct operation *operation = call->operation;
    if (is_denial(call) && !admits_denial(self)) {
        log_file_drop(self->audit);
    } else if (is_denial(call)) {
        write_line(self->audit, call, "denied", false);
    } else if (call->subject != NULL && (operation->role == AUTH_ADMIN || operation->audited || call->store.admin ||
                                         call->facts.backfills || call->facts.corrects)) {
        bool changes = strcmp(operation->method, "GET") != 0 && operation->role > AUTH_READ;
        write_line(self->audit, call, "admin", changes);
    }
}

void audit_call(struct service_call *call)
{
    struct audit *self = call->facts.transport != NULL ? call->service->audit : NULL;
    if (self != NULL && self->audit != NULL)
        write_audit(self, call);
    if (self != NULL && self->access != NULL)
        write_line(self->access, call, "access", false);
    free(call->facts.peer);
    free(call->facts.target);
    call->facts = (struct audit_facts){0};
}

void audit_emit_metrics(const struct audit *self, struct emit *out)
{
    struct prometheus page = {.out = &out->out, .failed = &out->failed};
    prometheus_begin(&page, "sluice_log_dropped_total", "Lines that were left out of the audit log or the access log.");
    const uint64_t audit = self != NULL && self->audit != NULL ? log_file_dropped(self->audit) : 0;
    const uint64_t access =
        self != NULL && self->access != NULL && self->access != self->audit ? log_file_dropped(self->access) : 0;
    prometheus_integer(&page, PROMETHEUS_LABELS({"log", .text = "audit"}), (long long)audit);
    prometheus_integer(&page, PROMETHEUS_LABELS({"log", .text = "access"}), (long long)access);
}
