/* Backups of either kind for REST and gRPC: images (client/image/image.h), and copies of versions (archive.h). The
 * event loop's thread makes all calls. */
#ifndef GATEWAY_BACKUPS_H
#define GATEWAY_BACKUPS_H

#include "client/admin/restore_known.h"
#include "client/image/image.h"
#include "gateway/service/backup/archive.h"

/* At most one member is set. */
struct backup_writer {
    struct image_writer *image;
    struct archive_writer *copy;
};
/* As archive_writer_create. False: no memory. */
[[nodiscard]] bool backup_writer_init(struct backup_writer *self, const struct service_call *caller,
                                      const struct archive_wanted *wanted, archive_part part, void *arg);
void backup_writer_next(struct backup_writer *self);
/* It may be called again, and on zeroed memory. */
void backup_writer_deinit(struct backup_writer *self);

/* As image_restore_begin, but also UNPROCESSABLE if the store has stored tokens of its own. */
void backup_begin_image(struct sluice_client *client, const struct image_restore *request, sluice_done done, void *arg);

#endif
