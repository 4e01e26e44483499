/* A folder as one object: a zip archive with this content type. A resource's loader gets it unpacked, as a path. */
#ifndef PROTOCOL_LAMBDA_FOLDER_H
#define PROTOCOL_LAMBDA_FOLDER_H

#include <stdint.h>

#define FOLDER_CONTENT_TYPE       "application/vnd.sluice.folder+zip"
#define FOLDER_FILES_MAX          20000U
#define FOLDER_ARCHIVE_BYTES_MAX  (UINT64_C(2047) << 20)
#define FOLDER_UNPACKED_BYTES_MAX (UINT64_C(4) << 30)

#endif
