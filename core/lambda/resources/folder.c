/* Resources that are folders. On its way to instance.c, such an object has the path of its files as its value. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/process/process__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/run/run__.h"
#include "protocol/lambda/files/folder.h"

bool resource__is_folder(const struct sluice_lambda_object *object)
{
    return object->content_type != NULL && strcmp(object->content_type, FOLDER_CONTENT_TYPE) == 0;
}

bool resource__folder_link(const struct resource__request *request, struct resource__entry *entry,
                           const struct buf *archive, char error[LAMBDA__ERROR_BYTES])
{
    char path[PATH_MAX];
    const char *parent = request->process != NULL ? sandbox_resource_folder(request->process->sandbox) : NULL;
    const struct bundle_folder folder = {.key = request->key,
                                         .version = request->span.version,
                                         .time = request->span.time,
                                         .data = archive != NULL ? archive->data : NULL,
                                         .size = request->span.size};
    if (request->process != NULL && parent == NULL) {
        (void)snprintf(error, LAMBDA__ERROR_BYTES,
                       "a folder needs Landlock, which this node's kernel does not have, or --isolation inprocess");
        return false;
    }
    if (bundle_folder_link(request->context->host->bundles, &folder, parent, path, error) != SLUICE_OK)
        return false;
    entry->folder = buf_dup(path, (uint32_t)strlen(path) + 1);
    if (entry->folder != NULL)
        return true;
    bundle_folder_unlink(path);
    (void)snprintf(error, LAMBDA__ERROR_BYTES, "out of memory");
    return false;
}

void resource__folder_unlink(const struct resource__entry *entry)
{
    if (entry->folder != NULL)
        bundle_folder_unlink((const char *)entry->folder->data);
}
