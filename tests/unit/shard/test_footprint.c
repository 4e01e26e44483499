/* The estimate of a shard's disk space. */
#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "core/versions/usage/footprint.h"
#include "tests/unit/shard/small.h"

#define VALUES      100U
#define VALUE_BYTES UINT64_C(200000)

static int remove_file(const char *path, const struct stat *stat, int kind, struct FTW *walk)
{
    (void)stat, (void)kind, (void)walk;
    return remove(path);
}

static struct store *open_store(const char *path)
{
    struct store *store = NULL;
    char error[256] = "";
    cr_assert_eq(store_open(&(struct store_options){.path = path}, &store, error, sizeof(error)), SLUICE_OK);
    return store;
}

static void fill(struct store *store)
{
    static uint64_t value[VALUE_BYTES / 8];
    struct random random;
    random_seed(&random, 1);
    small_open(1);
    small.stores[1] = store;
    small_start(1);
    for (unsigned i = 0; i < VALUES; i++) {
        for (size_t k = 0; k < VALUE_BYTES / 8; k++)
            value[k] = random_next(&random);
        small_put("frame", value, sizeof(value));
    }
    small_close();
    store_close(store);
}

Test(footprint, it_is_within_a_tenth, .timeout = 120)
{
    char path[] = "/tmp/sluice-footprint-XXXXXX";
    struct footprint *footprint = NULL;
    uint64_t bytes = 0, other = 1;
    cr_assert_not_null(mkdtemp(path));
    fill(open_store(path));
    struct store *store = open_store(path);
    while (!footprint_of(&footprint, store, 1, &bytes) || !footprint_of(&footprint, store, 2, &other))
        (void)usleep(1000);
    footprint_destroy(footprint);
    store_close(store);
    cr_assert_eq(nftw(path, remove_file, 4, FTW_DEPTH | FTW_PHYS), 0);
    cr_assert(bytes >= VALUES * VALUE_BYTES && bytes < VALUES * VALUE_BYTES * 11 / 10 && other == 0, "%llu bytes",
              (unsigned long long)bytes);
}
