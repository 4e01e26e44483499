/* The progress of sources for the gateway's unit tests, whose pools have none. */
#include "client/objects/progress.h"

void sluice__source_progress(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                             const char *source, sluice_done done, void *arg)
{
    (void)client;
    (void)call;
    (void)prefix;
    (void)source;
    done(arg, &(const struct sluice_answer){.status = SLUICE_OK, .detail = "", .json = "{\"pools\":[]}"});
}

void sluice__report_progress(struct sluice_client *client, const struct sluice_call *call, const char *source,
                             uint64_t until_ns, sluice_done done, void *arg)
{
    (void)client;
    (void)call;
    (void)source;
    (void)until_ns;
    done(arg, &(const struct sluice_answer){.status = SLUICE_NOT_FOUND, .detail = "no pool lists this source"});
}
