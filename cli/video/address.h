/* A camera's address. Errors are static texts that quote no part of it. */
#ifndef CLI_VIDEO_ADDRESS_H
#define CLI_VIDEO_ADDRESS_H

#include "core/base/memory/buf.h"

enum source_kind { SOURCE_FILE, SOURCE_DEVICE, SOURCE_RTSP, SOURCE_HTTP };
enum address_credentials { ADDRESS_ANONYMOUS, ADDRESS_USER, ADDRESS_PASSWORD };

/* Returns NULL, or what is wrong. */
const char *camera_address_kind(const char *source, enum source_kind *out);
/* Of a valid RTSP or HTTP address. */
enum address_credentials camera_address_credentials(const char *source);
/* Appends the URL for FFmpeg of a valid RTSP or HTTP address. `username` and `password` replace those of the address
 * unless they are NULL. Returns NULL, or what is wrong. */
const char *camera_address_url(const char *source, const char *username, const char *password, struct bytes *out);

#endif
