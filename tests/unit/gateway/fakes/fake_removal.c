/* The calls of api/sluice_removal.h for the gateway's unit tests, which remove nothing. tests/cluster/objects/expiry
 * has real ones. */
#include "api/sluice_removal.h"

void sluice_delete_prefix(struct sluice_client *client, const struct sluice_delete_prefix *request, sluice_done done,
                          void *arg)
{
    (void)client;
    (void)request;
    done(arg, &(struct sluice_answer){
                  .status = SLUICE_OK, .detail = "", .json = "{\"deleted\":[],\"changed\":[],\"more\":false}"});
}

void sluice_purge(struct sluice_client *client, const struct sluice_call *call, const char *key, size_t key_size,
                  sluice_done done, void *arg)
{
    (void)client;
    (void)call;
    (void)key;
    (void)key_size;
    done(arg, &(struct sluice_answer){.status = SLUICE_NOT_FOUND, .detail = "there is no such object"});
}
