/* Options that were added to sluice_options after the release. */
#include <string.h>

#include "tests/unit/client/fake.h"

Test(open, the_traffic_class_is_checked_and_a_caller_from_before_it_still_opens)
{
    const char *addresses[] = {"shm:sluice-test-nobody"};
    char error[256] = "";
    struct sluice_client *client = NULL;
    struct sluice_options options = {.size = sizeof(options),
                                     .nodes = addresses,
                                     .node_count = 1,
                                     .error = error,
                                     .error_size = sizeof(error),
                                     .verbs_traffic_class = 256};
    cr_assert_eq(sluice_open(&options, &client), SLUICE_INVALID);
    cr_assert_not_null(strstr(error, "0 to 255"), "%s", error);

    /* The released structure ends with trust_verbs_network and its padding. What lies behind it is not read. */
    options.size = offsetof(struct sluice_options, trust_verbs_network) + sizeof(size_t);
    cr_assert_eq(sluice_open(&options, &client), SLUICE_OK, "%s", error);
    sluice_close(client);
}
