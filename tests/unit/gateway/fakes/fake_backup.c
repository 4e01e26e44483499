/* The calls of api/sluice_backup.h for a store that retains everything. The fake sluice_pool_put answers with the
 * document that it is given. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/sluice_backup.h"
#include "client/admin/mirror.h"
#include "client/admin/restore_known.h"
#include "client/admin/retained.h"
#include "client/lambda/waiting.h"
#include "client/objects/range.h"
#include "client/objects/reads.h"
#include "protocol/map/map.h"

struct sluice__pin {
    struct sluice_client *client;
};

/* What the map says about the last restore. */
static pthread_mutex_t restore_lock = PTHREAD_MUTEX_INITIALIZER;
static char first[64], current[64], last[64];

void sluice_backup_state(struct sluice_client *client, const struct sluice_backup_state *request, sluice_done done,
                         void *arg)
{
    char state[512];
    pthread_mutex_lock(&restore_lock);
    (void)snprintf(state, sizeof(state),
                   "{\"kind\":0,\"history\":\"0\",\"changed\":\"0\","
                   "\"restore\":{\"first\":\"%s\",\"current\":\"%s\",\"last\":\"%s\",\"until_ns\":\"0\"}}",
                   first, current, last);
    pthread_mutex_unlock(&restore_lock);
    sluice_pool_put(client, &request->call, "", state, done, arg);
}

void sluice_restore_record(struct sluice_client *client, const struct sluice_restore_record *request, sluice_done done,
                           void *arg)
{
    pthread_mutex_lock(&restore_lock);
    (void)snprintf(first, sizeof(first), "%s", request->first);
    (void)snprintf(current, sizeof(current), "%s", request->current);
    (void)snprintf(last, sizeof(last), "%s", request->last);
    pthread_mutex_unlock(&restore_lock);
    sluice_pool_put(client, &request->call, "", "{\"kind\":0}", done, arg);
}

void sluice__restore_known(struct sluice_client *client, const struct sluice_call *call, uint64_t, sluice_done done,
                           void *arg)
{
    sluice_pool_put(client, call, "", "{\"kind\":0}", done, arg);
}

void sluice_backup_list(struct sluice_client *client, const struct sluice_list *request, sluice_done done, void *arg)
{
    sluice_list(client, request, done, arg);
}

void sluice_backup_range(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg)
{
    sluice_range(client, request, done, arg);
}

void sluice__range_where(struct sluice_client *client, const struct sluice_range *request,
                         const struct range_filter *filter, sluice_done done, void *arg)
{
    (void)filter;
    sluice_range(client, request, done, arg);
}

void sluice__site_range(struct sluice_client *client, const struct sluice_range *request, bool incremental,
                        uint64_t tags_from, sluice_done done, void *arg)
{
    (void)tags_from;
    (void)incremental;
    sluice_range(client, request, done, arg);
}

void sluice__range_in(struct sluice_client *client, const struct sluice_range *request, const struct read_cut *cut,
                      sluice_done done, void *arg)
{
    (void)cut;
    sluice_range(client, request, done, arg);
}

void sluice__backup_gaps(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg)
{
    sluice_backup_range(client, request, done, arg);
}

void sluice__stored_range(struct sluice_client *client, const struct sluice_range *request, sluice_done done, void *arg)
{
    sluice_range(client, request, done, arg);
}

void sluice__replaced_list(struct sluice_client *client, const struct sluice_list *request, uint64_t after_ns,
                           uint64_t until_ns, sluice_done done, void *arg)
{
    (void)after_ns, (void)until_ns;
    sluice_list(client, request, done, arg);
}

const struct map *sluice__map(const struct sluice_client *client)
{
    static const struct map empty;
    (void)client;
    return &empty;
}

uint32_t sluice__backup_pool_after(const struct sluice_client *client, uint32_t pool)
{
    return sluice_pool_after(client, pool);
}

const char *sluice__pool_prefix(const struct sluice_client *client, uint32_t pool)
{
    (void)client, (void)pool;
    return "";
}

uint64_t sluice__pool_created_ns(const struct sluice_client *client, uint32_t pool)
{
    (void)client, (void)pool;
    return 0;
}

struct sluice__pin *sluice__pin_create(struct sluice_client *client, uint64_t time_ns)
{
    (void)time_ns;
    struct sluice__pin *self = malloc(sizeof(*self));
    if (self != NULL)
        self->client = client;
    return self;
}

void sluice__pin_destroy(struct sluice__pin *self)
{
    free(self);
}

void sluice__pin_place(struct sluice__pin *self, const struct sluice_call *call, sluice_done done, void *arg)
{
    sluice_pool_put(self->client, call, "", "{\"kind\":0}", done, arg);
}

void sluice__pin_advance(struct sluice__pin *self, uint32_t pool)
{
    (void)self, (void)pool;
}

void sluice__waiting_ask(struct sluice_client *, const struct sluice_call *, uint32_t, struct json_t *, sluice_done,
                         void *)
{
    abort(); /* the fake store is never paused */
}

void sluice__waiting_resume(struct sluice_client *client, const struct sluice_call *call, const char *page, size_t size,
                            sluice_done done, void *arg)
{
    (void)page, (void)size;
    sluice_pool_put(client, call, "", "{\"kind\":0}", done, arg);
}

void sluice__site_list(struct sluice_client *client, const struct sluice_list *request, struct site_list site,
                       sluice_done done, void *arg)
{
    (void)site;
    sluice_list(client, request, done, arg);
}

void sluice__restore_vanished(struct sluice_client *client, const struct sluice_call *call, const char *note,
                              size_t size, sluice_done done, void *arg)
{
    (void)client, (void)call, (void)note, (void)size;
    done(arg, &(struct sluice_answer){.status = SLUICE_INVALID, .detail = "this store has no notes"});
}

void sluice__restore_tagged(struct sluice_client *client, const struct sluice_call *call,
                            const struct sluice_version *versions, const uint64_t *tags, size_t count, sluice_done done,
                            void *arg)
{
    (void)tags;
    sluice_restore(client, call, versions, count, done, arg);
}
