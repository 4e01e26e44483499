/* Attributes as labels, and the names of segments. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "cli/remote/layout.h"
#include "core/base/random.h"
#include "core/base/text.h"

static struct layout_attributes attributes_of(const char *labels)
{
    return layout_attributes_of(&(struct remote_object){
        .version = 1, .size = 3, .time_ns = UINT64_C(7000000001), .type = "text/plain", .labels = (char *)labels});
}

Test(layout, attributes_survive_their_labels)
{
    struct random random;
    random_seed(&random, 1);
    for (int i = 0; i < 2000; i++) {
        struct remote_object object = {.version = 1, .size = random_below(&random, 100), .type = "text/plain"};
        const struct layout_attributes given = {
            .mode = S_IFREG | (mode_t)random_below(&random, 010000),
            .uid = i % 2 != 0 ? LAYOUT_NO_OWNER : (uint32_t)random_below(&random, UINT32_MAX),
            .gid = i % 3 != 0 ? LAYOUT_NO_OWNER : (uint32_t)random_below(&random, 3),
            .mtime = {(time_t)random_next(&random) >> (5 + i % 59),
                      i % 5 != 0 ? (long)random_below(&random, 1000000000) : 0}};
        cr_assert(layout_store_attributes(&object, &given, object.size));
        const struct layout_attributes read = layout_attributes_of(&object);
        cr_assert(read.mode == given.mode && read.uid == given.uid && read.gid == given.gid, "%s", object.labels);
        cr_assert(read.mtime.tv_sec == given.mtime.tv_sec && read.mtime.tv_nsec == given.mtime.tv_nsec, "%s",
                  object.labels);
        free(object.labels);
    }
}

Test(layout, an_mtime_counts_only_for_its_size)
{
    cr_assert_eq(attributes_of("fs.mtime=-1.25\nfs.size=3\n").mtime.tv_sec, -2);
    cr_assert_eq(attributes_of("fs.mtime=-1.25\nfs.size=3\n").mtime.tv_nsec, 750000000);
    cr_assert_eq(attributes_of("fs.mtime=5\nfs.size=2\n").mtime.tv_sec, 7);
    cr_assert_eq(attributes_of("fs.mtime=5\n").mtime.tv_sec, 7);
}

Test(layout, malformed_labels_are_ignored)
{
    const struct layout_attributes read =
        attributes_of("fs.gid=-1\nfs.mode=40755\nfs.mtime=5.\nfs.size=3\nfs.uid=4294967295\n");
    cr_assert_eq(read.mode, S_IFREG | 0644);
    cr_assert(read.uid == LAYOUT_NO_OWNER && read.gid == LAYOUT_NO_OWNER);
    cr_assert(read.mtime.tv_sec == 7 && read.mtime.tv_nsec == 1);
}

Test(layout, full_labels_lose_the_mtime_and_refuse_a_mode)
{
    struct remote_object object = {.version = 1, .type = "text/plain"};
    struct layout_attributes attributes = layout_defaults(S_IFREG);
    for (int i = 0; i < 32; i++)
        cr_assert_null(layout_set_label(&object, (char[]){'a', (char)('a' + i / 8), (char)('a' + i % 8), 0}, "x", 1));
    cr_assert(layout_store_attributes(&object, &attributes, 0));
    attributes.mode = S_IFREG | 0600;
    cr_assert_not(layout_store_attributes(&object, &attributes, 0));
    cr_assert_eq(strlen(object.labels), 32 * strlen("aaa=x\n"));
    free(object.labels);
}

Test(layout, only_what_can_be_a_folder_or_a_link_is_one)
{
    cr_assert_eq(layout_kind(&(struct remote_object){.type = LAYOUT_FOLDER_TYPE}), S_IFDIR);
    cr_assert_eq(layout_kind(&(struct remote_object){.type = LAYOUT_FOLDER_TYPE, .size = 1}), S_IFREG);
    cr_assert_eq(layout_kind(&(struct remote_object){.type = LAYOUT_LINK_TYPE, .size = PATH_MAX - 1}), S_IFLNK);
    cr_assert_eq(layout_kind(&(struct remote_object){.type = LAYOUT_LINK_TYPE, .size = PATH_MAX}), S_IFREG);
    cr_assert_eq(layout_kind(&(struct remote_object){.type = LAYOUT_LINK_TYPE}), S_IFREG);
}

Test(layout, an_alias_ends_its_stem_between_characters)
{
    char segment[301] = "", name[NAME_MAX + 1];
    for (size_t at = 0; at < 300; at += 3)
        memcpy(segment + at, "\xe7\x89\x9b", 3);
    layout_name(segment, 255, false, name);
    cr_assert_eq(strlen(name), 255);
    cr_assert_eq(layout_alias_stem(name), 0);
    layout_name(segment, 300, false, name);
    cr_assert_eq(layout_alias_stem(name), 198);
    cr_assert(text_utf8_valid(name, strlen(name)));
}

Test(layout, reserved_segments_get_aliases)
{
    char name[NAME_MAX + 1];
    layout_name(".sluice", 7, false, name);
    cr_assert_str_eq(name, ".sluice");
    layout_name(".sluice", 7, true, name);
    cr_assert_eq(layout_alias_stem(name), 7);
    layout_name("@object", 7, false, name);
    cr_assert_str_eq(name, "@object~03bb9d554b41cc91fc9f674ac46e6e6f");
}
