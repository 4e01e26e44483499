/* Stores that earlier releases left after a power cut: they are read, repaired, converted and emptied. */
#include <string.h>
#include <unistd.h>

#include "core/versions/usage/footprint.h"
#include "packed.h"

/* The first entries of each of those stores. */
enum : uint8_t { LONG_VALUE = 1, FRAME = 2 };

TestSuite(old_formats, .timeout = 240);

static void read_part(uint64_t revision, uint32_t offset, bool is_partial)
{
    constexpr uint32_t size = 1000;
    const struct version *made = packed.log[revision].made;
    struct cold cold = packed.stored.store->cold;
    struct version got;
    cold.part_offset = offset;
    cold.part_size = size;
    cr_assert_eq(cold_by_version(&cold, packed.stored.versions->group, (struct slice){made->key, made->key_size},
                                 made->version, true, &got),
                 SLUICE_OK);
    cr_assert_eq((got.flags & VERSION_PART) != 0, is_partial);
    cr_assert_arr_eq((const uint8_t *)got.value + offset - got.value_from, (const uint8_t *)made->value + offset, size);
    version_release(&got);
}

static void check_footprint(void)
{
    const uint64_t large = packed.log[LONG_VALUE].entry.body->size + packed.log[FRAME].entry.body->size;
    struct footprint *footprint = nullptr;
    uint64_t bytes = 0;
    while (!footprint_of(&footprint, packed.stored.store, packed.stored.versions->group, &bytes))
        (void)usleep(1000);
    footprint_destroy(footprint);
    cr_assert(bytes >= large && bytes < 2 * large, "%llu bytes", (unsigned long long)bytes);
}

static void expire_everything(void)
{
    packed.disorder = false;
    packed.late_every = 0;
    packed_put(0, KEYS, 5);
    packed.retention.hold_count = 0;
    versions_retention_rule(&packed.retention, packed.time, 1);
    packed_compare_entries();
    const struct census left = packed_take_census((struct slice){});
    cr_assert(left.records['I'] == KEYS && left.records['O'] == KEYS);
    cr_assert_eq(left.records['A'] + left.records['B'] + left.records['H'] + left.records['W'], 0);
    uint64_t freed = 0;
    cr_assert_eq(values_collect(packed.stored.store, &freed), SLUICE_OK);
    cr_assert_leq(value_disk_figures(packed.disk).allocated_bytes, 2 * VALUE_BLOCK_BYTES);
}

static void upgrade(const char *name, uint64_t cache_bytes, bool reads_parts)
{
    packed_begin_old(name, cache_bytes);
    cr_assert_eq(packed.stored.store->cold.format, COLD_FORMAT);
    packed_compare_reads(200);
    packed_crash(); /* loses the new format's stamp too */
    packed_compare_reads(100);
    packed_compare_entries();
    cr_assert_not(convert_is_finished(packed.stored.versions->cold));
    read_part(LONG_VALUE, COLD_PIECE_BYTES - 500, reads_parts);
    read_part(LONG_VALUE, COLD_LONG_BYTES, reads_parts);

    packed_allow_conversion();
    packed_crash();
    packed.disorder = true;
    packed.late_every = 10;
    packed_work(30 / FEWER_WITH_TSAN);
    packed_compare_entries();
    cr_assert(convert_is_finished(packed.stored.versions->cold));
    expire_everything();
    packed_end();
}

Test(old_formats, a_store_of_format_1_is_upgraded_across_crashes)
{
    upgrade("crashed-1", 0, false);
}

Test(old_formats, a_store_of_format_3_is_upgraded_across_crashes)
{
    upgrade("crashed-3", 0, true);
}

Test(old_formats, a_store_of_format_4_is_upgraded_across_crashes_without_caches)
{
    upgrade("crashed-4", 1, true);
}

Test(old_formats, a_store_of_format_5_is_upgraded_across_crashes)
{
    upgrade("crashed-5", 0, true);
}

Test(old_formats, the_footprint_counts_the_extents_of_format_4)
{
    packed_begin_old("crashed-4", 0);
    check_footprint();
    packed_end();
}

Test(old_formats, a_flipped_bit_in_an_extent_of_format_4_is_corrupt_until_the_repair)
{
    struct value_extent extent;
    packed_begin_old("crashed-4", 1);
    cr_assert_eq(values_extent_find(&packed.stored.store->cold, packed.stored.versions->group, FRAME, &extent),
                 SLUICE_OK);
    extent.place.offset += extent.size - 1;
    cr_assert(value_disk_flip(packed.disk, extent.place));
    cr_assert_eq(packed_read_entry(FRAME), SLUICE_CORRUPT);
    cr_assert_eq(versions_repair(packed.stored.versions, &packed.log[FRAME].entry), SLUICE_OK);
    packed_compare_entries();
    packed_end();
}
