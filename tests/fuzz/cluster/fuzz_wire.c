/* Messages of core RPC: whatever comes, what is taken can be read to its last byte, and what is refused has a reason.
 */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/versions/rules/trimmed.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/outbox.h"
#include "protocol/query/query.h"
#include "protocol/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static volatile unsigned sink;

static void touch(const void *data, size_t size)
{
    const uint8_t *bytes = data;
    unsigned sum = 0;
    for (size_t i = 0; i < size; i++)
        sum += bytes[i];
    sink = sum;
}

/* The type, and the trace behind it. */
static void touch_type(const char *type, size_t size)
{
    char text[SLUICE_TRACE_TEXT_BYTES];
    const struct sluice_trace *trace = wire_trace(type, size);
    touch(type, wire_type_size(type, size));
    if (trace == NULL)
        return;
    sluice_trace_text(trace, text);
    touch(text, sizeof(text));
}

/* A record that is read to its end is written back no longer. */
static void read_evidence(const uint8_t *evidence)
{
    struct evidence_reader reader;
    struct evidence_writer writer;
    struct evidence_head head;
    struct evidence_item item;
    if (evidence == NULL || !evidence_open(&reader, evidence, &head))
        return;
    evidence_begin(&writer, &head, EVIDENCE_BYTES_MAX);
    while (evidence_next(&reader, &item) == 1)
        evidence_add(&writer, &item);
    ASSERT(writer.omitted == head.omitted && evidence_size(evidence_end(&writer)) <= evidence_size(evidence));
}

static void read_outbox(const void *data, size_t size)
{
    struct lambda_write write;
    size_t offset = 0;
    int last;
    while ((last = outbox_next(data, size, &offset, &write)) == 1) {
        touch(write.key, write.key_size);
        touch(write.content_type, write.content_type_size);
        touch(write.value, write.value_size);
        touch(write.source, write.source_size);
        touch(write.trace, write.trace == NULL ? 0 : sizeof(*write.trace));
        read_evidence(write.evidence);
    }
    ASSERT(last == -1 || offset == size);
}

static void read_run(const struct wire_run *run)
{
    const struct wire_check *check = wire_run_checks(run);
    for (uint32_t i = 0; i < run->check_count; i++, check = wire_check_next(check))
        touch(wire_check_key(check), check->key_size);
    read_evidence(wire_run_evidence(run));
    read_outbox(wire_run_outbox(run), run->outbox_size);
}

static enum sluice_status read_body(void *arg, uint64_t from, uint32_t size, void *out)
{
    const struct buf *body = arg;
    if (from + size > body->size)
        return SLUICE_CORRUPT;
    memcpy(out, body->data + from, size);
    return SLUICE_OK;
}

/* An operation is found again after all others have been trimmed. */
static void trim_command(const void *data, uint32_t size)
{
    struct entry entry = {.kind = ENTRY_COMMAND, .body = buf_dup(data, size)}, trimmed = {0};
    const struct wire_command *command = trim_command_of(&entry);
    bool kept[WIRE_OPERATIONS_MAX] = {false};
    struct wire_operation_view view = {0};
    uint32_t at = UINT32_MAX;
    sink = trim_locate(read_body, entry.body, size % 3, (struct slice){"k", 1}, &at);
    const uint32_t last = command == NULL ? 0 : command->operation_count - 1u;
    kept[last] = true;
    if (command != NULL && trim_entry(&entry, kept, &trimmed) == SLUICE_OK) {
        for (size_t offset = 0; wire_operation_next(command, &offset, &view);)
            continue;
        ASSERT(trim_locate(read_body, trimmed.body, last, (struct slice){view.key, view.operation->key_size}, &at) ==
               SLUICE_OK);
        ASSERT(memcmp(trimmed.body->data + at - sizeof(*view.operation), view.operation, view.operation->size) == 0);
    }
    buf_unref(trimmed.body);
    buf_unref(entry.body);
}

static void read_command(const void *data, size_t size)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    struct wire_operation_view view;
    size_t offset = 0, count = 0;
    if (size > 0)
        trim_command(data, (uint32_t)size);
    if (wire_command_read(data, size, &command, &why) != SLUICE_OK) {
        ASSERT(why != NULL);
        return;
    }
    while (wire_operation_next(command, &offset, &view)) {
        touch(view.key, view.operation->key_size);
        touch_type(view.content_type, view.operation->content_type_size);
        touch(view.value, view.operation->value_size);
        sink = author_of(command, view.operation, &(struct run_place){.time = size}).flags;
        count++;
    }
    ASSERT(offset == size && count == command->operation_count);
    if (wire_run_of(command) != NULL)
        read_run(wire_run_of(command));
}

static void read_records(const void *data, size_t size)
{
    struct wire_record_view view;
    size_t offset = 0;
    int last;
    while ((last = wire_record_next(data, size, &offset, &view)) == 1) {
        touch(view.key, view.record->key_size);
        touch_type(view.content_type, view.record->content_type_size);
        touch(view.value, view.record->carried_size);
    }
    ASSERT(last == -1 || offset == size);
}

static void read_author(const void *data, size_t size)
{
    struct wire_author author;
    struct wire_record_view view;
    if (!author_read(data, size, &author, &view))
        return;
    read_evidence(author_evidence(data));
    touch(view.key, view.record->key_size);
    touch_type(view.content_type, view.record->content_type_size);
}

static void read_queries(const void *data, size_t size)
{
    static const uint8_t types[] = {WIRE_GET, WIRE_DIFFERENCE, WIRE_LIST, WIRE_HISTORY, WIRE_WATCH};
    for (size_t i = 0; i < sizeof(types); i++) {
        struct query query;
        struct query_body body;
        const char *why = NULL;
        if (query_decode(types[i], data, size, &query, &why) != SLUICE_OK)
            continue;
        ASSERT(query_type(&query) == types[i]);
        query_encode(&query, &body);
        ASSERT(body.size <= size);
        for (unsigned part = 0; part < body.part_count; part++)
            touch(body.parts[part].data, body.parts[part].size);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct wire_header *header = NULL;
    const char *why = NULL;
    /* Aligned as the fabric hands it up, and not a byte more than there is. */
    void *copy = malloc(size > 0 ? size : 1);
    if (copy == NULL)
        return 0;
    memcpy(copy, data, size);
    if (wire_header_read(copy, size, &header, &why) == SLUICE_OK)
        touch(header + 1, header->body_size);
    else
        ASSERT(why != NULL);
    read_queries(copy, size);
    read_command(copy, size);
    read_records(copy, size);
    read_outbox(copy, size);
    read_author(copy, size);
    read_evidence(evidence_fits(copy, size) ? copy : NULL);
    free(copy);
    return 0;
}
