/* Counts the RoCE v2 packets on the virtual machine's cable by their ToS byte, in both directions, until SIGTERM.
 * Packets of the connection manager are left out: they belong to no link. */
#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/time.h>

#define CABLE_END     "x0"
#define ROCE_PORT     4791
#define MANAGER_QUEUE 1
#define UDP_AT        20 /* behind an IPv4 header without options */
#define QUEUE_AT      (UDP_AT + 8 + 5)

static volatile sig_atomic_t stopped;

static void stop(int number)
{
    (void)number;
    stopped = 1;
}

int main(void)
{
    const struct sockaddr_ll cable = {
        .sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = (int)if_nametoindex(CABLE_END)};
    const struct timeval patience = {.tv_usec = 200000};
    int fd = cable.sll_ifindex == 0 ? -1 : socket(AF_PACKET, SOCK_DGRAM, 0);
    if (fd < 0 || bind(fd, (const struct sockaddr *)&cable, sizeof(cable)) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience)) != 0) {
        perror("marks: " CABLE_END);
        return 1;
    }
    (void)signal(SIGTERM, stop);
    puts("listening");
    (void)fflush(stdout);
    unsigned long counts[256] = {0};
    while (!stopped) {
        uint8_t head[QUEUE_AT + 3];
        if (recv(fd, head, sizeof(head), 0) != sizeof(head) || head[0] != 0x45 || head[9] != IPPROTO_UDP)
            continue;
        int port = head[UDP_AT + 2] << 8 | head[UDP_AT + 3];
        int queue = head[QUEUE_AT] << 16 | head[QUEUE_AT + 1] << 8 | head[QUEUE_AT + 2];
        counts[head[1]] += port == ROCE_PORT && queue != MANAGER_QUEUE;
    }
    for (unsigned i = 0; i < 256; i++)
        if (counts[i] > 0)
            printf("class %u: %lu packets\n", i, counts[i]);
    return 0;
}
