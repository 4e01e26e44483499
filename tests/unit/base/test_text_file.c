#include <criterion/criterion.h>
#include <string.h>

#include "core/base/text_file.h"

#define FILE_OF(text)                                                                                                  \
    {                                                                                                                  \
        text, sizeof(text) - 1                                                                                         \
    }

static const char *read_file(struct slice content, size_t bytes_max, struct bytes *out)
{
    FILE *file = fmemopen((void *)content.data, content.size, "r");
    const char *why = text_file_read(file, bytes_max, "too large", out);
    cr_assert_eq(fclose(file), 0);
    return why;
}

Test(text_file, every_encoding_gives_the_same_text)
{
    const struct slice files[] = {
        FILE_OF("k\xc3\xbc"),
        FILE_OF("\xef\xbb\xbfk\xc3\xbc"),
        FILE_OF("\xff\xfek\0\xfc\0"),
        FILE_OF("k\0\xfc\0"),
        FILE_OF("\xfe\xff\0k\0\xfc"),
        FILE_OF("\0k\0\xfc"),
        FILE_OF("\xff\xfe\0\0k\0\0\0\xfc\0\0\0"),
    };
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        struct bytes text = {0};
        cr_expect_null(read_file(files[i], files[i].size, &text), "file %zu", i);
        cr_expect_str_eq((const char *)text.data, "k\xc3\xbc", "file %zu", i);
        cr_expect_eq(text.size, 3);
        bytes_free(&text);
    }
}

Test(text_file, a_faulty_file_is_refused_where_the_fault_is)
{
    const struct slice files[] = {FILE_OF("ok\0more"), FILE_OF("\xff\xfeo\0k\0!"), FILE_OF("\xff\xfeo\0k\0\0\xd8!\0")};
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        struct bytes text = {0};
        cr_expect_not_null(read_file(files[i], 100, &text), "file %zu", i);
        cr_expect_eq(text.size, 2, "file %zu", i);
        bytes_free(&text);
    }
}

Test(text_file, a_file_over_the_limit_is_refused)
{
    struct bytes text = {0};
    cr_expect_str_eq(read_file((struct slice)FILE_OF("four"), 3, &text), "too large");
    bytes_free(&text);
}
