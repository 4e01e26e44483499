/* The calls of api/sluice_backup.h for a cluster that records no histories. The fake sluice_pool_put answers with the
 * document that it is given. */
#include "api/sluice_backup.h"
#include "client/admin/mirror.h"
#include "client/admin/retained.h"
#include "client/lambda/waiting.h"
#include "client/objects/range.h"
#include "client/objects/reads.h"
#include "core/base/panic.h"
#include "protocol/map/map.h"

void sluice_backup_state(struct sluice_client *client, const struct sluice_backup_state *request, sluice_done done,
                         void *arg)
{
    sluice_pool_put(client, &request->call, "",
                    "{\"kind\":0,\"recorded\":false,\"history\":\"0\",\"changed\":\"0\","
                    "\"restore\":{\"first\":\"\",\"current\":\"\",\"last\":\"\",\"until_ns\":\"0\"}}",
                    done, arg);
}

void sluice_restore_record(struct sluice_client *client, const struct sluice_restore_record *request, sluice_done done,
                           void *arg)
{
    (void)client;
    (void)request;
    (void)done;
    (void)arg;
    ASSERT(!"a cluster below level 4 refuses this change");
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

struct sluice__pin *sluice__pin_create(struct sluice_client *client, uint64_t time_ns, bool history)
{
    (void)client, (void)time_ns, (void)history;
    return NULL;
}

void sluice__pin_destroy(struct sluice__pin *self)
{
    ASSERT(self == NULL);
}

void sluice__pin_place(struct sluice__pin *self, const struct sluice_call *call, sluice_done done, void *arg)
{
    (void)self, (void)call, (void)done, (void)arg;
    ASSERT(!"there is no pin to place");
}

void sluice__pin_advance(struct sluice__pin *self, uint32_t pool)
{
    (void)pool;
    ASSERT(self == NULL);
}

void sluice__waiting_ask(struct sluice_client *client, const struct sluice_call *call, uint32_t shard, json_t *request,
                         sluice_done done, void *arg)
{
    (void)client, (void)call, (void)shard, (void)request, (void)done, (void)arg;
    ASSERT(!"this store's level has no waiting events");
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
