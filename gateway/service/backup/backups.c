#include "gateway/service/backup/backups.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/admin/mirror.h"
#include "gateway/service/call.h"
#include "protocol/backup/inventory.h"
#include "protocol/map/map.h"

bool backup_writer_init(struct backup_writer *self, const struct service_call *caller,
                        const struct archive_wanted *wanted, archive_part part, void *arg)
{
    const struct image_wanted image = {.since = wanted->since, .cursor = wanted->cursor};
    *self = (struct backup_writer){0};
    if (wanted->image)
        self->image = image_writer_create(caller->service->client, &caller->store, &image, part, arg);
    else
        self->copy = archive_writer_create(caller, wanted, part, arg);
    return self->image != NULL || self->copy != NULL;
}

void backup_writer_next(struct backup_writer *self)
{
    if (self->image != NULL)
        image_writer_next(self->image);
    else
        archive_writer_next(self->copy);
}

void backup_writer_deinit(struct backup_writer *self)
{
    const struct backup_writer writers = *self;
    *self = (struct backup_writer){0};
    image_writer_destroy(writers.image);
    archive_writer_destroy(writers.copy);
}

struct beginning {
    struct sluice_client *client;
    struct image_restore request;
    char first[BACKUP_ID_TEXT_BYTES];
    sluice_done done;
    void *arg;
};

/* A store that a restore has closed lists nothing. Its tokens are then those of the backup, or were checked before. */
static void on_tokens(void *arg, const struct sluice_answer *answer)
{
    static const struct sluice_answer has_tokens = {
        .status = SLUICE_UNPROCESSABLE, .detail = "this store has stored tokens, which the backup would replace"};
    struct beginning *self = arg;
    const struct map *map = sluice__map(self->client);
    const bool restores =
        map != NULL && (map_image_closes(&map->image) || strcmp(map->history.restore.first, self->first) == 0);
    if (restores || (answer->status == SLUICE_OK && answer->object_count == 0))
        image_restore_begin(self->client, &self->request, self->done, self->arg);
    else
        self->done(self->arg, answer->status == SLUICE_OK ? &has_tokens : answer);
    free(self);
}

void backup_begin_image(struct sluice_client *client, const struct image_restore *request, sluice_done done, void *arg)
{
    struct beginning *self = malloc(sizeof(*self));
    if (self == NULL) {
        done(arg, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = sluice_status_text(SLUICE_MEMORY)});
        return;
    }
    *self = (struct beginning){.client = client, .request = *request, .done = done, .arg = arg};
    (void)snprintf(self->first, sizeof(self->first), "%s", request->first);
    self->request.first = self->first;
    struct sluice_list list = {.call = request->call,
                               .prefix = INVENTORY_TOKEN_PREFIX,
                               .prefix_size = strlen(INVENTORY_TOKEN_PREFIX),
                               .limit = 1};
    list.call.admin = true;
    sluice_list(client, &list, on_tokens, self);
}
