/* cc hello.c $(pkg-config --cflags --libs sluice) -o hello && ./hello shm:$PWD/sluice-data/node1.sock */
#include <sluice_blocking.h>
#include <stdio.h>

int main(int argc, char **argv)
{
    struct sluice_client *client;
    struct sluice_answer *connect = sluice_connect(argc > 1 ? argv[1] : "", &client);
    struct sluice_answer *put = sluice_blocking_put(client, "greetings/first", "hello", 5, "text/plain");
    struct sluice_answer *get = sluice_blocking_get(client, "greetings/first");
    struct sluice_answer *last = connect->status != SLUICE_OK ? connect : put->status != SLUICE_OK ? put : get;
    bool good = last->status == SLUICE_OK;
    (void)fprintf(good ? stdout : stderr, "%s\n", good ? (const char *)get->objects[0].data : last->detail);
    sluice_answer_free(connect);
    sluice_answer_free(put);
    sluice_answer_free(get);
    sluice_close(client);
    return good ? 0 : 1;
}
