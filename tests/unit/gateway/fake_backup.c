/* The calls of api/sluice_backup.h for a cluster that records no histories. The fake sluice_pool_put answers with the
 * document that it is given. */
#include "api/sluice_backup.h"
#include "core/base/panic.h"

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
