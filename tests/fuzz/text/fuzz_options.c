/* Configuration files and sizes: any bytes give settings or a message, and a size keeps its value as text. */
#include <string.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/base/text_file.h"
#include "node/options.h"
#include "protocol/text/size.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* option_set keeps every value until the process exits, which would use up the fuzzer's memory. */
static bool check_value(const struct option_row *row, void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    ASSERT(row->name != NULL && strchr(text, '\n') == NULL);
    return row->parse == NULL || row->parse == option_parse_log_level || row->parse(settings, text, error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct node_settings settings;
    const struct option_reader reader = {.table = node_option_table, .settings = &settings, .set = check_value};
    char error[OPTION_ERROR_BYTES] = "", text[SIZE_TEXT_BYTES];
    log_set_level(LOG_LEVEL_NONE);
    node_settings_init(&settings);
    struct bytes file = {0};
    if (bytes_append(&file, data, size) == SLUICE_OK && text_file_decode(&file) == NULL)
        ASSERT(option_read_ini(&reader, "fuzz.ini", (const char *)file.data, file.size, error) ||
               strstr(error, "fuzz.ini") == error);
    bytes_free(&file);

    uint64_t bytes = 0, again = 0;
    if (size_parse((const char *)data, size, &bytes)) {
        size_format(bytes, text);
        ASSERT(size_parse(text, strlen(text), &again) && again == bytes);
    }
    return 0;
}
