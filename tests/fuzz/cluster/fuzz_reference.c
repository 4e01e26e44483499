/* ACCEPTs with references, and the messages about bodies that are sent ahead. The first byte chooses the kind, and
 * whether the framing is put right first, so that what lies behind the checksums is reached. */
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/shard/replication/peer.h"
#include "protocol/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct buf *resolve(void *arg, const struct wire_reference *reference, struct slice head, uint32_t crc,
                           uint32_t earlier)
{
    ASSERT(earlier == *(const uint32_t *)arg && reference->size > 0 && head.size % 8 == 0);
    ASSERT(head.size + wire_pad(reference->size) <= ENTRY_BODY_BYTES_MAX);
    return crc % 4 == 0 ? NULL : buf_dup(head.data, (uint32_t)head.size);
}

static void frame_accept(struct bytes *out, const uint8_t choices[4])
{
    const struct peer_paxos head = {.type = PAXOS_ACCEPT, .entry_count = choices[0] % 3U};
    const struct wire_reference reference = {.magic = REFERENCE_MAGIC, .size = choices[1]};
    struct buf body = {.size = choices[2] * 4U};
    struct entry_header header;
    entry_header_write(&(struct entry){.kind = ENTRY_COMMAND, .body_crc = choices[3], .body = &body}, &header);
    ASSERT(bytes_append(out, &head, sizeof(head)) == SLUICE_OK &&
           bytes_append(out, &reference, sizeof(reference)) == SLUICE_OK &&
           bytes_append(out, &header, sizeof(header)) == SLUICE_OK);
}

static void try_accept(const uint8_t *data, size_t size, struct buf *payload)
{
    static struct paxos_message message;
    static struct entry entries[PAXOS_MESSAGE_ENTRIES_MAX];
    uint32_t count = 0;
    const enum sluice_status status =
        peer_paxos_resolve(data, size, payload, 0, 2, resolve, &count, &message, entries, &count);
    ASSERT(status != SLUICE_OK || count == message.entry_count);
    ASSERT(status != SLUICE_NOT_FOUND || (message.type == PAXOS_ACCEPT && count < message.entry_count));
    for (uint32_t i = 0; i < count; i++)
        buf_unref(entries[i].body);
}

static void try_body(const uint8_t *data, size_t size, struct buf *payload)
{
    struct peer_body message;
    struct buf *body = NULL;
    const bool valid = peer_body_read(data, size, payload, &message, &body) == SLUICE_OK;
    ASSERT((body != NULL) == (valid && message.type == PEER_BODY_AHEAD));
    buf_unref(body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    enum { ACCEPT = 1, FRAMED = 2, APART = 4, CHOICES = 5 };
    struct bytes message = {0};
    if (size <= CHOICES)
        return 0;
    const struct slice rest = {data + CHOICES, size - CHOICES};
    const struct peer_body head = {.type = data[1] % 9U, .crc = crc32c(rest.data, rest.size)};
    const bool framed = (data[0] & FRAMED) != 0, apart = framed && (data[0] & APART) != 0;
    if (framed && (data[0] & ACCEPT) != 0)
        frame_accept(&message, data + 1);
    else if (framed)
        ASSERT(bytes_append(&message, &head, sizeof(head)) == SLUICE_OK);
    ASSERT(apart || bytes_append(&message, rest.data, rest.size) == SLUICE_OK);
    struct buf *exact = buf_dup(message.data, (uint32_t)message.size); /* so that a read beyond its end is seen */
    struct buf *payload = apart ? buf_dup(rest.data, (uint32_t)rest.size) : NULL;
    ASSERT(exact != NULL);
    ((data[0] & ACCEPT) != 0 ? try_accept : try_body)(exact->data, exact->size, payload);
    buf_unref(payload);
    buf_unref(exact);
    bytes_free(&message);
    return 0;
}
