/* The content types of file names. The table is Sluice's own, because /etc/mime.types differs between hosts, lacks YAML
 * and NDJSON on Debian 12, and takes a camera's .ts files for text. */
#ifndef PROTOCOL_FILE_TYPE_H
#define PROTOCOL_FILE_TYPE_H

/* By the extension, in any letter case. NULL: it is unknown. */
const char *file_type_of(const char *path);

#endif
