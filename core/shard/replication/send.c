/* What consensus says to other nodes, with the values that it speaks of. Those come from memory, or from the store:
 * what no cache has is read by a thread, and the message waits for it. */
#include <stdlib.h>

#include "core/shard/bodies/bodies.h"
#include "core/shard/common/common__.h"
#include "core/shard/replication/replication__.h"

/* Does this value go as the payload of the message? Consensus sends a large one alone. Of what is stable it does not
 * know the sizes: a page of several is worth a copy, since each page is waited for. */
static bool apart(const struct replica *self, uint32_t size, uint32_t gathered, const struct paxos_message *message,
                  bool chosen)
{
    uint64_t large = self->host->options.large_bytes;
    return chosen ? gathered == 0 && size >= 2 * large : gathered + 1 == message->entry_count && size >= large;
}

/* A page of the log of which a value is being read from the disk. */
struct host__late {
    struct host__late *next;
    struct versions_fetch *fetch;
    struct paxos_effect effect;
    struct paxos_message message;
};

static void late_free(struct host__late *late)
{
    versions_fetch_release(late->fetch);
    free(late);
}

void send__drop_late(struct replica *self)
{
    while (self->late != NULL) {
        struct host__late *next = self->late->next;
        late_free(self->late);
        self->late = next;
    }
}

/* The latest one to a node counts. Without memory consensus sends it again by and by. */
static void late_put(struct replica *self, const struct paxos_effect *effect, const struct paxos_message *message)
{
    struct host__late **at = &self->late, *late = malloc(sizeof(*late));
    struct versions_fetch *fetch = versions_awaited(self->versions);
    while (*at != NULL && (*at)->effect.node != effect->node)
        at = &(*at)->next;
    if (*at != NULL) {
        struct host__late *before = *at;
        *at = before->next;
        late_free(before);
    }
    if (late == NULL) {
        versions_fetch_release(fetch);
        return;
    }
    *late = (struct host__late){.next = self->late, .fetch = fetch, .effect = *effect, .message = *message};
    self->late = late;
    host__busy(self);
}

/* `parts` holds `gathered` entries from its third slice on. */
static void transmit(struct replica *self, const struct paxos_effect *effect, const struct paxos_message *message,
                     struct slice *parts, unsigned count, uint32_t gathered, struct buf *payload)
{
    uint16_t node = effect->node;
    struct peer_header header = {.kind = PEER_PAXOS, .group = self->group};
    struct peer_paxos body;
    peer_paxos_write(message, &body);
    body.entry_count = gathered;
    parts[1] = (struct slice){&body, sizeof(body)};
    /* A message that lost its first value says nothing. */
    bool direct = effect->direct && gathered > 0 && paxos_places(&self->paxos, node, message->first) &&
                  direct__send(self, node, message->ballot, message->first + gathered - 1, &header, parts, count);
    if (!direct && (gathered > 0 || message->entry_count == 0)) {
        if (message->type == PAXOS_ACCEPT)
            relay__send(self, effect, &header, parts, count, payload);
        else
            peers__send_stream(self->host, node, 0, &header, parts, count, payload);
    }
}

static unsigned add_body(struct slice *parts, unsigned count, const struct buf *body)
{
    static const uint8_t padding[8];
    size_t rest = wire_pad(body->size) - body->size;
    parts[count++] = (struct slice){body->data, body->size};
    if (rest != 0)
        parts[count++] = (struct slice){padding, rest};
    return count;
}

/* The direct path counts an entry before its receiver could miss a source. A relay shares one payload between two
 * messages, so the second needs it if the first did. */
static const struct wire_reference *reference_for(const struct replica *self, const struct paxos_effect *effect,
                                                  const struct paxos_message *message, const struct entry *entry)
{
    if (self->bodies == NULL || message->type != PAXOS_ACCEPT || effect->direct || self->host->relay_with == effect)
        return NULL;
    return refer__of(self, entry, paxos_mask(effect->node));
}

/* Sends one consensus message with its values. What lies at or below the stable index comes from the store. */
static void send_one(struct replica *self, const struct paxos_effect *effect, const struct paxos_message *message)
{
    uint16_t node = effect->node;
    struct paxos_effect indirect;
    struct slice parts[3 + 3 * PAXOS_MESSAGE_ENTRIES_MAX];
    struct entry_header headers[PAXOS_MESSAGE_ENTRIES_MAX];
    struct entry entries[PAXOS_MESSAGE_ENTRIES_MAX];
    unsigned count = 2;
    struct buf *payload = NULL;
    uint32_t gathered = 0;
    uint64_t bytes = 0, began = 0;
    bool chosen = message->entry_count > 0 && message->first <= self->paxos.stable;
    if (chosen) {
        began = host__now(self->host);
        versions_read_as(self->versions, &versions_patient);
    }
    for (; gathered < message->entry_count && payload == NULL; gathered++) {
        struct entry *entry = &entries[gathered];
        enum sluice_status status = replica__entry(self, message->first + gathered, entry);
        /* Each page costs a round trip and a sync, so a short one waits for the disk. */
        if (status == SLUICE_AGAIN && bytes < PAXOS_MESSAGE_BYTES_MAX / 2) {
            while (gathered > 0)
                buf_unref(entries[--gathered].body);
            versions_read_as(self->versions, NULL);
            late_put(self, effect, message);
            return;
        }
        if (status == SLUICE_AGAIN) { /* the next page begins there */
            versions_fetch_release(versions_awaited(self->versions));
            break;
        }
        if (status != SLUICE_OK) {
            if (status == SLUICE_CORRUPT)
                (void)repair__want(self, message->first + gathered);
            LOG_WARN("shard", "group=%u cannot send revision %llu to node %u: %s", self->group,
                     (unsigned long long)(message->first + gathered), node, sluice_status_text(status));
            break;
        }
        /* Consensus does not know the sizes of what is stable; a page that is cut short is still a true page. */
        uint32_t size = entry->body == NULL ? 0 : entry->body->size;
        bytes += size;
        if (gathered > 0 && bytes > PAXOS_MESSAGE_BYTES_MAX) {
            bytes -= size;
            buf_unref(entry->body);
            break;
        }
        entry->ballot = message->entries[gathered].ballot;
        entry_header_write(entry, &headers[gathered]);
        /* The direct path would carry a large value that the follower holds already. */
        if (effect->direct && size >= self->host->options.large_bytes && self->bodies != NULL &&
            refer__of(self, entry, paxos_mask(node)) != NULL) {
            indirect = *effect;
            indirect.direct = false;
            effect = &indirect;
            paxos_fed(&self->paxos, node, message->first, 0, 0); /* nothing of this message is placed */
        }
        const struct wire_reference *reference = reference_for(self, effect, message, entry);
        if (reference != NULL)
            parts[count++] = (struct slice){reference, sizeof(*reference)};
        parts[count++] = (struct slice){&headers[gathered], sizeof(headers[gathered])};
        if (reference != NULL && entry->body != NULL) {
            parts[count++] = (struct slice){entry->body->data, size - wire_pad(reference->size)};
            self->host->figures.references_sent++;
        } else if (!effect->direct && apart(self, size, gathered, message, chosen)) {
            payload = entry->body; /* the last of its page, then; the padding behind it means nothing */
        } else if (entry->body != NULL) {
            count = add_body(parts, count, entry->body);
        }
    }
    if (chosen)
        versions_read_as(self->versions, NULL);
    transmit(self, effect, message, parts, count, gathered, payload);
    if (chosen || gathered < message->entry_count)
        paxos_fed(&self->paxos, node, message->first, gathered, bytes);
    if (chosen)
        pace__page_sent(self, node, began, message->first, gathered, bytes);
    for (uint32_t i = 0; i < gathered; i++)
        buf_unref(entries[i].body);
}

static bool same_entries(const struct paxos_message *a, const struct paxos_message *b)
{
    return b->type == PAXOS_ACCEPT && a->first == b->first && a->entry_count == b->entry_count &&
           a->ballot == b->ballot;
}

/* New small entries go to every follower alike, so their headers are written once, and their bodies are borrowed from
 * the window. */
uint32_t send__effects(struct replica *self, const struct paxos_effects *effects, uint32_t at)
{
    const struct paxos_effect *effect = &effects->items[at];
    const struct paxos_message *message = &effects->messages[effect->message];
    struct slice parts[3 + 3 * PAXOS_MESSAGE_ENTRIES_MAX];
    struct entry_header headers[PAXOS_MESSAGE_ENTRIES_MAX];
    uint32_t gathered = 0, sent = 0;
    unsigned count = 2;
    bool fresh = message->type == PAXOS_ACCEPT && message->first > self->paxos.stable;
    for (; fresh && gathered < message->entry_count; gathered++) {
        uint64_t index = message->first + gathered;
        const struct entry *entry = &self->log[index & (self->host->options.window - 1)];
        if (entry->index != index || entry->ballot != message->ballot || entry->body == NULL ||
            entry->body->size >= self->host->options.large_bytes ||
            (self->bodies != NULL && refer__of(self, entry, UINT64_MAX) != NULL))
            break;
        entry_header_write(entry, &headers[gathered]);
        parts[count++] = (struct slice){&headers[gathered], sizeof(headers[gathered])};
        count = add_body(parts, count, entry->body);
    }
    if (gathered == 0 || gathered < message->entry_count) {
        send_one(self, effect, message);
        return 1;
    }
    do
        transmit(self, &effect[sent], &effects->messages[effect[sent].message], parts, count, gathered, NULL);
    while (at + ++sent < effects->count && effect[sent].type == PAXOS_EFFECT_SEND &&
           same_entries(message, &effects->messages[effect[sent].message]));
    return sent;
}

/* Is it still this replica's word? */
static bool holds(const struct paxos *paxos, const struct paxos_message *message)
{
    return message->type == PAXOS_ACCEPT ? paxos->role == PAXOS_LEADER && paxos->ballot == message->ballot
                                         : paxos->promised == message->ballot;
}

void send__late(struct replica *self)
{
    struct host__late *list = self->late, *next;
    self->late = NULL;
    for (; list != NULL; list = next) {
        next = list->next;
        if (!versions_fetch_done(list->fetch)) {
            list->next = self->late;
            self->late = list;
            continue;
        }
        if (holds(&self->paxos, &list->message))
            send_one(self, &list->effect, &list->message);
        late_free(list);
    }
}
