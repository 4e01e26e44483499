/* The requests of a backup, at a group's leader. Each backup has one reader in a shard, which holds its place between
 * two requests. A request that does not continue it starts the stage again, so a reader can be dropped at any time. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/shard/common/common__.h"
#include "core/shard/image/image__.h"
#include "core/shard/retention/retention__.h"

constexpr uint64_t LEASE_NS = 30 * NS_PER_S;         /* after the backup's last request to this node */
constexpr uint64_t PRESSED_LEASE_NS = 10 * NS_PER_S; /* after a seal began, while the shard lacks space */
constexpr uint64_t FINISHED_LEASE_NS = NS_PER_S;     /* another shard may still ask for a later cut */
constexpr uint64_t POLL_NS = 5 * NS_PER_MS;
constexpr uint32_t READERS_MAX = 16; /* of one group */

struct image__reader {
    struct image__reader *next;
    struct replica *replica;
    uint64_t id;
    uint64_t token;      /* of its last response */
    uint64_t expires_ns; /* monotonic */
    uint64_t held_ns;    /* since when it has held compaction and sweeps back; 0: it does not */
    bool finished;
    struct image__source *source; /* NULL between stages */
    struct image__message message;
    /* The request that waits, unless `link` is NULL. */
    void *link;
    struct wire_header header;
    struct image_request request;
};

static void end_stage(struct image__reader *self)
{
    image__source_destroy(self->source);
    buf_unref(self->message.bytes);
    bytes_free(&self->message.notes);
    self->source = NULL;
    self->message = (struct image__message){0};
}

static void refuse(struct image__reader *self, enum sluice_status status, const char *why)
{
    if (self->link != NULL)
        serve__text(self->replica->host, self->link, &self->header, status, why);
    self->link = NULL;
}

static void drop(struct image__reader **at)
{
    struct image__reader *self = *at;
    *at = self->next;
    refuse(self, SLUICE_AGAIN, "this replica has stopped reading the shard for the backup");
    end_stage(self);
    self->replica->image_holds -= self->held_ns != 0;
    host__busy(self->replica);
    free(self);
}

/* --- The cut --- */

/* The map is that of the last applied entry, and stays so up to the closed time. */
static void respond_cut(struct image__reader *self)
{
    struct host *host = self->replica->host;
    uint64_t at = 0;
    (void)versions_applied(self->replica->versions, &at);
    at = MAX(at, MAX(self->header.time, self->header.after));
    const char *map = host->env.logged_map != NULL ? host->env.logged_map(host->env.arg) : NULL;
    if (map == NULL || !replica__closed(self->replica, at))
        return;
    struct timeline timeline;
    struct bytes body = {0};
    clock__history_timeline(host, &timeline);
    enum sluice_status status = bytes_printf(&body, "{\"at_ns\":\"%llu\",\"spans\":[", (unsigned long long)at);
    for (uint32_t i = 0; status == SLUICE_OK && i < timeline.count && timeline.spans[i].from <= at; i++)
        status =
            bytes_printf(&body, "%s[\"%llu\",\"%llu\"]", i > 0 ? "," : "", (unsigned long long)timeline.spans[i].from,
                         (unsigned long long)MIN(timeline.spans[i].to, at));
    if (status == SLUICE_OK)
        status = bytes_printf(&body, "],\"map\":%s}", map);
    host_reply(host, self->link, &self->header, status, 0, body.data, status == SLUICE_OK ? body.size : 0);
    bytes_free(&body);
    self->link = NULL;
}

/* --- Parts --- */

static void send_part(struct image__reader *self)
{
    struct host *host = self->replica->host;
    struct image__message *message = &self->message;
    const struct image_part part = message->part;
    const uint32_t size = MIN(part.size - part.offset, MIN(2 * host->options.snapshot_chunk, IMAGE_PART_BYTES_MAX));
    const bool last = part.offset + size == part.size;
    struct image_response response =
        last ? message->response : (struct image_response){.position = self->request.position};
    response.token = self->token = random_next(&host->random) | 1;
    response.notes_size = last ? (uint32_t)message->notes.size : 0;
    const struct slice parts[] = {
        {&response, sizeof(response)},
        {response.notes_size > 0 ? (const void *)message->notes.data : "", response.notes_size},
        {&part, size > 0 ? sizeof(part) : 0}};
    const struct wire_header header = serve__header(host, self->header.request_id, part.shard, SLUICE_OK, 0,
                                                    parts[0].size + parts[1].size + parts[2].size + size);
    serve__send(host, self->link, &header, parts, size > 0 ? 3 : 1, message->bytes, part.offset, size);
    self->link = NULL;
    message->part.offset += size;
    if (last) {
        buf_unref(message->bytes);
        bytes_free(&message->notes);
        message->bytes = NULL;
    }
    if (response.done == 0)
        return;
    end_stage(self);
    self->finished = self->request.stage == IMAGE_TAIL;
    if (self->finished)
        self->expires_ns = host__turn(host) + FINISHED_LEASE_NS;
}

static enum sluice_status next_message(struct image__reader *self)
{
    struct image__message *message = &self->message;
    if (self->source == NULL)
        self->source = image__source_create(self->replica, &self->request, MAX(self->header.time, self->header.after));
    const enum sluice_status status = self->source == NULL ? SLUICE_MEMORY : image__source_next(self->source, message);
    if (status == SLUICE_OK && message->bytes != NULL) {
        message->part.size = message->bytes->size;
        message->part.crc = crc32c(message->bytes->data, message->bytes->size);
    }
    return status;
}

static void respond_part(struct image__reader *self)
{
    const enum sluice_status status = self->message.bytes == NULL ? next_message(self) : SLUICE_OK;
    if (status == SLUICE_OK) {
        send_part(self);
    } else if (status != SLUICE_AGAIN) {
        end_stage(self);
        refuse(self, status == SLUICE_CONFLICT ? SLUICE_AGAIN : status, sluice_status_text(status));
    }
}

/* --- Readers --- */

static bool is_over(const struct image__reader *self, uint64_t now)
{
    const struct replica *replica = self->replica;
    const bool pressed = replica->memory_only ? budget__tight(replica) : disk__pressed(replica);
    return !replica->leading || now >= self->expires_ns ||
           (self->link == NULL && self->source == NULL && self->held_ns == 0) ||
           (self->held_ns != 0 && pressed && now >= self->held_ns + PRESSED_LEASE_NS);
}

void image__pump(struct host *host)
{
    const uint64_t now = host__turn(host);
    for (struct image__reader **at = &host->image.readers; *at != NULL;) {
        struct image__reader *self = *at;
        if (self->link != NULL && self->replica->leading)
            (self->request.stage == IMAGE_CUT ? respond_cut : respond_part)(self);
        if (is_over(self, now))
            drop(at);
        else
            at = &self->next;
    }
}

uint64_t image__next_ns(const struct host *host)
{
    uint64_t next = UINT64_MAX;
    for (const struct image__reader *self = host->image.readers; self != NULL; self = self->next)
        next = MIN(next, self->link != NULL ? host__now(host) + POLL_NS : self->expires_ns);
    return next;
}

/* Any request renews all readers of its backup. NULL: there is no room for another one. */
static struct image__reader *find_reader(struct replica *replica, uint64_t id)
{
    struct host *host = replica->host;
    struct image__reader *found = NULL;
    uint32_t count = 0;
    for (struct image__reader *each = host->image.readers; each != NULL; each = each->next) {
        if (each->id == id && !each->finished)
            each->expires_ns = host__turn(host) + LEASE_NS;
        if (each->id == id && each->replica == replica)
            found = each;
        count += each->replica == replica && !each->finished;
    }
    if (found == NULL && count < READERS_MAX && (found = malloc(sizeof(*found))) != NULL) {
        *found = (struct image__reader){.next = host->image.readers, .replica = replica, .id = id};
        host->image.readers = found;
    }
    return found;
}

static void take_request(struct image__reader *self, void *link, const struct wire_header *header,
                         const struct image_request *request)
{
    const uint64_t now = host__turn(self->replica->host);
    refuse(self, SLUICE_AGAIN, "a later request of the backup has replaced this one");
    if (request->token != self->token || request->stage != self->request.stage || request->token == 0)
        end_stage(self);
    if (request->stage == IMAGE_SEAL && self->held_ns == 0) {
        self->held_ns = MAX(now, 1);
        self->replica->image_holds++;
    }
    self->link = link;
    self->header = *header;
    self->request = *request;
    self->finished = false;
    self->expires_ns = now + LEASE_NS;
}

void image__serve(struct replica *replica, void *link, const struct wire_header *header, const uint8_t *body)
{
    struct host *host = replica->host;
    struct image_request request = {0};
    if (header->body_size == sizeof(request) && (header->flags & WIRE_FLAG_ADMIN) != 0)
        memcpy(&request, body, sizeof(request));
    struct image__reader *self = NULL;
    if (request.stage < IMAGE_CUT || request.stage > IMAGE_TAIL ||
        (request.stage == IMAGE_CUT) != (replica->group == MAP_GROUP))
        serve__text(host, link, header, SLUICE_INVALID, "a request for an image is malformed, or lacks admin");
    else if (!replica->leading)
        serve__elsewhere(replica, link, header->request_id);
    else if (replica->group != MAP_GROUP && request.epoch > replica->epoch)
        serve__text(host, link, header, SLUICE_AGAIN, "this node's cluster map is behind");
    else if (replica->group != MAP_GROUP && request.epoch < replica->epoch)
        serve__text(host, link, header, SLUICE_EPOCH_LOST, "the shard has lost its memory");
    else if ((self = find_reader(replica, request.reader)) == NULL)
        serve__text(host, link, header, SLUICE_BUSY, "at most 16 backups can read a shard at a time; try again later");
    else
        take_request(self, link, header, &request);
}

void image__link_down(struct host *host, const void *link)
{
    for (struct image__reader *self = host->image.readers; self != NULL; self = self->next)
        if (self->link == link || link == NULL)
            self->link = NULL;
}

void image__forget(struct replica *replica)
{
    for (struct image__reader **at = &replica->host->image.readers; *at != NULL;)
        if ((*at)->replica == replica)
            drop(at);
        else
            at = &(*at)->next;
}
