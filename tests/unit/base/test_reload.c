/* Files that are read again: every way of replacing one is noticed once, and nothing else is. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/options/reload.h"

static char directory[] = "/tmp/sluice-reload-XXXXXX";
static unsigned loads;

static void enter(void)
{
    cr_assert_not_null(mkdtemp(directory));
    cr_assert_eq(chdir(directory), 0);
}

static void leave(void)
{
    static const char *const names[] = {"file", "new", "first", "second"};
    cr_assert_eq(chdir(directory), 0);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        (void)unlink(names[i]);
    (void)rmdir(directory);
}

TestSuite(reload, .init = enter, .fini = leave);

static void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    cr_assert_not_null(file);
    cr_assert_geq(fputs(text, file), 0);
    cr_assert_eq(fclose(file), 0);
}

static void count(void *arg, const char *const *paths)
{
    (void)arg;
    (void)paths;
    loads++;
}

static struct reload *follow(const char *path)
{
    struct reload *self = reload_create(&path, path != NULL);
    cr_assert_not_null(self);
    reload_start(self, count, NULL);
    return self;
}

static unsigned loads_of_two_polls(void)
{
    loads = 0;
    reload_poll();
    reload_poll();
    return loads;
}

Test(reload, every_kind_of_change_loads_once)
{
    write_file("file", "one");
    struct reload *self = follow("file");
    cr_expect_eq(loads_of_two_polls(), 0);
    write_file("file", "two"); /* the same size, and perhaps the same modification time */
    cr_expect_eq(loads_of_two_polls(), 1);
    write_file("new", "three");
    cr_assert_eq(rename("new", "file"), 0);
    cr_expect_eq(loads_of_two_polls(), 1);
    cr_assert_eq(unlink("file"), 0);
    cr_expect_eq(loads_of_two_polls(), 1);
    write_file("file", "");
    cr_expect_eq(loads_of_two_polls(), 1);
    reload_destroy(self);
    write_file("file", "four");
    cr_expect_eq(loads_of_two_polls(), 0);
}

Test(reload, a_swapped_link_counts_and_another_working_directory_does_not)
{
    write_file("first", "one");
    write_file("second", "two");
    cr_assert_eq(symlink("first", "file"), 0);
    struct reload *self = follow("file");
    cr_assert_eq(symlink("second", "new"), 0);
    cr_assert_eq(rename("new", "file"), 0);
    cr_expect_eq(loads_of_two_polls(), 1);
    cr_assert_eq(chdir("/"), 0);
    cr_expect_eq(loads_of_two_polls(), 0);
    reload_destroy(self);
}

Test(reload, a_request_loads_everything_once_except_pipes)
{
    write_file("file", "one");
    cr_assert_eq(mkfifo("first", 0600), 0);
    struct reload *file = follow("file"), *none = follow(NULL), *pipe = follow("first");
    reload_request();
    cr_expect_eq(loads_of_two_polls(), 2);
    reload_destroy(none);
    reload_destroy(file);
    reload_destroy(pipe);
}
