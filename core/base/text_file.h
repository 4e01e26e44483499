/* Text files that users write, such as configuration, token and site files. Editors on Windows save them as UTF-16, or
 * with a byte order mark. Any thread. */
#ifndef BASE_TEXT_FILE_H
#define BASE_TEXT_FILE_H

#include <stdio.h>

#include "core/base/memory/buf.h"

/* Both return NULL, or a message that follows "FILE: ". After success, the text has no byte order mark and no zero
 * byte, and one follows its end. Text that was not UTF-16 or UTF-32 is not checked further. */

/* Converts a file's content to UTF-8 in place. After a failure, `text` ends where the fault is. */
[[nodiscard]] const char *text_file_decode(struct bytes *text);
/* Reads the rest of a file into the empty `out`, which the caller frees, and decodes it. `file` may be the NULL of a
 * failed fopen. `too_large` is the message for more than `bytes_max`. */
[[nodiscard]] const char *text_file_read(FILE *file, size_t bytes_max, const char *too_large, struct bytes *out);

#endif
