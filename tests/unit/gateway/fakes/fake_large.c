/* The store in memory has no large objects, like a cluster below level 4. */
#include "api/sluice_large.h"
#include "client/admin/deploy.h"
#include "tests/unit/gateway/fakes/fake_sluice.h"

void sluice_large_read(struct sluice_client *client, const struct sluice_call *call, const struct sluice_object *object,
                       uint64_t offset, uint64_t length, sluice_done done, void *arg)
{
    (void)call, (void)object, (void)offset, (void)length;
    fake_refuse(client, SLUICE_GONE, done, arg);
}

void sluice_upload_begin(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done, void *arg)
{
    (void)upload;
    fake_refuse(client, SLUICE_TOO_LARGE, done, arg);
}

void sluice_upload_status(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done, void *arg)
{
    (void)upload;
    fake_refuse(client, SLUICE_NOT_FOUND, done, arg);
}

void sluice_upload_append(struct sluice_client *client, const struct sluice_upload *upload, uint64_t offset,
                          const void *data, size_t size, sluice_done done, void *arg)
{
    (void)upload, (void)offset, (void)data, (void)size;
    fake_refuse(client, SLUICE_NOT_FOUND, done, arg);
}

void sluice_upload_commit(struct sluice_client *client, const char *id, const struct sluice_write *request,
                          sluice_done done, void *arg)
{
    (void)id, (void)request;
    fake_refuse(client, SLUICE_NOT_FOUND, done, arg);
}

void sluice__upload_begin_trial(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done,
                                void *arg)
{
    sluice_upload_begin(client, upload, done, arg);
}

void sluice__upload_try(struct sluice_client *client, const struct sluice_upload *upload, const char *content_type,
                        enum model_trial_step step, sluice_done done, void *arg)
{
    (void)upload, (void)content_type, (void)step;
    fake_refuse(client, SLUICE_NOT_FOUND, done, arg);
}

void sluice_upload_abort(struct sluice_client *client, const struct sluice_upload *upload, sluice_done done, void *arg)
{
    (void)upload;
    fake_refuse(client, SLUICE_NOT_FOUND, done, arg);
}

void sluice_copy(struct sluice_client *client, const struct sluice_write *request, const struct sluice_copy *copy,
                 sluice_done done, void *arg)
{
    (void)request, (void)copy;
    fake_refuse(client, SLUICE_INVALID, done, arg);
}

void sluice_append(struct sluice_client *client, const struct sluice_write *request, uint64_t bytes_max,
                   sluice_done done, void *arg)
{
    (void)bytes_max;
    sluice_write(client, request, done, arg);
}

void sluice_restore_chunk(struct sluice_client *client, const struct sluice_call *call,
                          const struct sluice_version *chunk, uint64_t offset, sluice_done done, void *arg)
{
    (void)call, (void)chunk, (void)offset;
    fake_refuse(client, SLUICE_TOO_LARGE, done, arg);
}
