#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/options/option.h"
#include "core/base/text_file.h"

static struct settings {
    const char *data, *name;
    uint64_t cache;
    uint32_t count;
    bool relay;
    struct option_list peers;
} settings;
static char error[OPTION_ERROR_BYTES];

#define MEMBER(member) OPTION_MEMBER(struct settings, member), .help = ""
static const struct option_row table[] = {
    {.name = "data", .kind = OPTION_PATH, MEMBER(data)},
    {.name = "cluster-name", .kind = OPTION_TEXT, MEMBER(name), .aliases = {"old-name"}},
    {.name = "cache-bytes", .kind = OPTION_SIZE, MEMBER(cache), .low = 1024, .high = UINT64_C(1) << 40},
    {.name = "count", .kind = OPTION_NUMBER, MEMBER(count), .low = 1, .high = 9},
    {.name = "relay", .kind = OPTION_SWITCH, MEMBER(relay)},
    {.name = "peer", .kind = OPTION_LIST, MEMBER(peers), .variable = "PEERS", .repeatable = true},
    {0}};
static struct option_reader reader = {.table = table, .settings = &settings, .variable_prefix = "TEST_"};

static bool read_ini(const char *text)
{
    log_set_level(LOG_LEVEL_NONE);
    settings = (struct settings){0};
    struct bytes file = {0};
    cr_assert(bytes_printf(&file, "%s", text) == SLUICE_OK && text_file_decode(&file) == NULL);
    const bool good = option_read_ini(&reader, "test.ini", (const char *)file.data, file.size, error);
    bytes_free(&file);
    return good;
}

Test(option, quotes_and_comments_are_not_part_of_a_value)
{
    static const char *const cases[][2] = {{"data = /a/b", "/a/b"},
                                           {"data = \"/a/b\"", "/a/b"},
                                           {"data = '/a b ' # why", "/a b "},
                                           {"data = \"/a ; b # c\"; why", "/a ; b # c"},
                                           {"data = \"it's\"", "it's"},
                                           {"data = /a/b # why", "/a/b"},
                                           {"data = /a/b\t#", "/a/b"},
                                           {"data = # none", ""},
                                           {"data\u00a0=\u00a0/a/b\u00a0", "/a/b"},
                                           {"\xef\xbb\xbf[node]\r\n  DATA: /a/b \r\n", "/a/b"},
                                           {"count = 1\n\tdata = /a/b", "/a/b"}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_assert(read_ini(cases[i][0]), "%s: %s", cases[i][0], error);
        cr_assert_str_eq(settings.data, cases[i][1]);
    }
}

Test(option, values_that_the_first_release_read_keep_their_meaning)
{
    static const char *const cases[][2] = {{"data = /a#b;c", "/a#b;c"},     {"data = /disk #2", "/disk #2"},
                                           {"data = /a ;why", "/a"},        {"data = /it's \"x\"", "/it's \"x\""},
                                           {"data = C:\\a\\n", "C:\\a\\n"}, {"data =\n    /a/b", "/a/b"},
                                           {"data = a=b: c", "a=b: c"},     {"data = #a", "#a"}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_assert(read_ini(cases[i][0]), "%s: %s", cases[i][0], error);
        cr_assert_str_eq(settings.data, cases[i][1]);
    }
    cr_assert(read_ini("peer = 1=shm:a\n  2=shm:b\n\n  # a comment\n  count=3\ncluster-name = 'tis"), "%s", error);
    cr_assert_eq(settings.peers.count, 3);
    cr_assert_str_eq(settings.peers.items[2], "count=3");
    cr_assert_str_eq(settings.name, "'tis");
}

Test(option, a_path_that_exists_with_its_comment_is_refused_unless_it_is_quoted)
{
    char folder[] = "/tmp/sluice-option-XXXXXX", path[64], line[80];
    cr_assert_not_null(mkdtemp(folder));
    snprintf(path, sizeof(path), "%s/node # on the SSD", folder);
    snprintf(line, sizeof(line), "data = %s", path);
    cr_assert_eq(mkdir(path, 0700), 0);
    const bool refused = !read_ini(line) && strstr(error, "# on the SSD exists") != NULL;
    snprintf(line, sizeof(line), "data = \"%s\"", path);
    const bool good = read_ini(line);
    cr_assert(rmdir(path) == 0 && rmdir(folder) == 0 && refused && good);
    cr_assert_str_eq(settings.data, path);
}

Test(option, names_sizes_and_switches_take_any_case)
{
    cr_assert(read_ini("  Cache_Bytes = 1.5 gib #why\n  RELAY = True\n  --count=\"3\"\n  old-name = x\n"), "%s", error);
    cr_assert(settings.cache == 3u << 29 && settings.relay && settings.count == 3);
    cr_assert_str_eq(settings.name, "x");
}

Test(option, errors_name_the_line_and_the_cause)
{
    static const char *const cases[][2] = {
        {"\ncount = 10", "line 2: count: expected a number from 1 to 9; got: 10"},
        {"cache-bytes = 1,5G", "from 1KiB to 1TiB; got: 1,5G"},
        {"cash = 1", "line 1: expected the name of an option (see --help); got: cash"},
        {"count = 1\nrelay\ncount = 99", "line 2: expected NAME = VALUE"},
        {"data = \"/a", "a pair of straight quotes"},
        {"data = “/a”", "a pair of straight quotes"},
        {"# a\rcount = 1\r", "carriage return"}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        cr_assert_not(read_ini(cases[i][0]), "%s", cases[i][0]);
        cr_assert_not_null(strstr(error, cases[i][1]), "%s", error);
    }
}

Test(option, a_long_line_is_read_whole_or_refused)
{
    static char line[8194] = "data = ";
    memset(line + 7, 'a', 8192 - 7);
    cr_assert(read_ini(line), "%s", error);
    cr_assert_eq(strlen(settings.data), 8192 - 7);
    line[8192] = 'a';
    cr_assert_not(read_ini(line));
    cr_assert_not_null(strstr(error, "limit of 8192 bytes"));
}

Test(option, a_variable_replaces_a_list_and_the_main_name_overrides_an_alias)
{
    cr_assert(read_ini("peer = a\ncount = 2"));
    setenv("TEST_PEERS", "b, c,", 1);
    setenv("TEST_COUNT", "", 1);
    setenv("TEST_OLD_NAME", "old", 1);
    setenv("TEST_CLUSTER_NAME", "new", 1);
    cr_assert(option_read_environment(&reader, error), "%s", error);
    cr_assert(settings.peers.count == 2 && settings.count == 2);
    cr_assert_str_eq(settings.peers.items[1], "c");
    cr_assert_str_eq(settings.name, "new");

    setenv("TEST_RELAY", "enabled", 1);
    cr_assert_not(option_read_environment(&reader, error));
    cr_assert_not_null(strstr(error, "TEST_RELAY"));
    reader.any_word_is_yes = true;
    cr_assert(option_read_environment(&reader, error) && settings.relay);
    setenv("TEST_RELAY", "false", 1);
    cr_assert(option_read_environment(&reader, error) && !settings.relay);
}
