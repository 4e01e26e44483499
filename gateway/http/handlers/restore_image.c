/* POST /v1/restore with `image`: the steps that restore a chain of images. */
#include <string.h>

#include "gateway/http/common/stream.h"
#include "gateway/service/backup/backlog.h"
#include "gateway/service/backup/backups.h"
#include "protocol/map/map_image.h"

static void on_step(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    if (answer->status != SLUICE_OK) {
        reply__answer_problem(request, answer);
        return;
    }
    struct emit json = {0};
    emit_text(&json, answer->json != NULL ? answer->json : "{\"restored\":false}");
    reply__json_at(request, &json, sluice_time_ns(request->call.service->client));
}

static bool read_omitted(struct request *request, uint32_t *out)
{
    static const struct {
        const char *name;
        enum map_image_part part;
    } parts[] = {{"lambdas", MAP_IMAGE_LAMBDAS},
                 {"holds", MAP_IMAGE_HOLDS},
                 {"mirrors", MAP_IMAGE_MIRRORS},
                 {"selectors", MAP_IMAGE_SELECTORS}};
    constexpr size_t count = sizeof(parts) / sizeof(parts[0]);
    for (const char *at = service_text(&request->call, "omit"); at != NULL && *at != '\0';) {
        const size_t size = strcspn(at, ",");
        size_t i = 0;
        while (i < count && (strlen(parts[i].name) != size || memcmp(parts[i].name, at, size) != 0))
            i++;
        if (i == count) {
            reply__problem(request, SLUICE_INVALID, "omit must list some of lambdas, holds, mirrors and selectors");
            return false;
        }
        *out |= parts[i].part;
        at += size + (at[size] == ',');
    }
    return true;
}

static void begin(struct request *request)
{
    const uint8_t *data = (const uint8_t *)collect__data(&request->body);
    const char *first = service_text(&request->call, "backup");
    const char *why = "expected the whole BEGIN block of an image, and backup=ID";
    struct backup_reader reader = {0};
    struct backup_block block;
    if (first == NULL || request->body.size < sizeof(block) ||
        backup_block_read(&reader, data, &block, &why) != SLUICE_OK || block.version != BACKUP_VERSION_IMAGE ||
        block.body_size != request->body.size - sizeof(block) ||
        backup_body_read(&reader, &block, data + sizeof(block), &why) != SLUICE_OK) {
        reply__problem(request, SLUICE_INVALID, "the restore cannot begin: %s", why);
        return;
    }
    struct image_restore restore = {
        .call = request->call.store, .first = first, .begin = data + sizeof(block), .begin_size = block.body_size};
    if (read_omitted(request, &restore.omitted))
        backup_begin_image(request->call.service->client, &restore, on_step, request);
}

void restore_image__run(struct request *request, const char *step)
{
    struct sluice_client *client = request->call.service->client;
    if (strcmp(step, "begin") == 0)
        begin(request);
    else if (strcmp(step, "blocks") == 0)
        image_restore_blocks(client, &request->call.store, collect__data(&request->body), request->body.size, on_step,
                             request);
    else if (strcmp(step, "backlog") == 0)
        backlog_find(client, &request->call.store, service_number(&request->call, "until"), on_step, request);
    else
        image_restore_end(client, &request->call.store, service_flag(&request->call, "paused"), on_step, request);
}
