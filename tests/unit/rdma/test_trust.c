/* Links over verbs are in the clear: nobody gets one without having said that this is meant. Runs on hosts without RDMA
 * devices; what verbs itself promises is tested in a virtual machine that has them. */
#include <dirent.h>
#include <stdio.h>
#include <string.h>

#include "tests/unit/rdma/peer.h"

static bool host_has_devices(void)
{
    DIR *devices = opendir("/sys/class/infiniband");
    bool some = false;
    for (const struct dirent *entry; devices && (entry = readdir(devices));)
        some = some || entry->d_name[0] != '.';
    if (devices)
        (void)closedir(devices);
    return some;
}

Test(trust, without_the_word_verbs_addresses_are_refused_with_what_to_say)
{
    struct peer peer = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    node.trust_verbs_network = false;
    peer_create(&peer, &node);
    char error[256] = "";
    cr_assert_eq(fabric_listen(peer.fabric, "verbs:127.0.0.1:0", error, sizeof(error)), SLUICE_INVALID);
    cr_assert_not_null(strstr(error, "not encrypted"), "%s", error);
    cr_assert_not_null(strstr(error, "--trust-verbs-network"), "%s", error);
    cr_assert_null(fabric_listen_address(peer.fabric, 0));
    peer_connect(&peer, "verbs:127.0.0.1:7000");
    POLL_UNTIL(&peer, NULL, peer.downs == 1);
    cr_assert_eq(peer.reason, FABRIC_DOWN_REFUSED);
    cr_assert_not_null(strstr(peer.text, "--trust-verbs-network"), "%s", peer.text);
    peer_destroy(&peer);
}

Test(trust, a_host_without_rdma_devices_says_what_is_missing)
{
    if (host_has_devices())
        cr_skip("this host has RDMA devices");
    struct peer peer = {0};
    struct fabric_options node = peer_options(FABRIC_ROLE_NODE);
    peer_create(&peer, &node);
    char error[256] = "";
    cr_assert_eq(fabric_listen(peer.fabric, "verbs:127.0.0.1:0", error, sizeof(error)), SLUICE_IO);
    cr_assert_not_null(strstr(error, "no RDMA device"), "%s", error);
    peer_connect(&peer, "verbs:127.0.0.1:7000");
    POLL_UNTIL(&peer, NULL, peer.downs == 1);
    cr_assert_eq(peer.reason, FABRIC_DOWN_REFUSED);
    cr_assert_not_null(strstr(peer.text, "no RDMA device"), "%s", peer.text);
    peer_destroy(&peer);
}
