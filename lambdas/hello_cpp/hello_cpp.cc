/* hello.c in C++: answers each object put under hello/ with a greeting under greetings/.
 *
 *     c++ -std=c++17 -shared -fPIC -fno-gnu-unique -I. -o hello.so lambdas/hello_cpp/hello_cpp.cc
 */
#include "api/sluice_lambda.hpp"

SLUICE_LAMBDA(config)
{
    sluice::on_prefix("hello/", [](auto &event, auto &context) {
        const std::string key = "greetings/" + event.key().substr(6);
        if (event.deleted()) /* only with the option --deletes */
            return context.remove(key);
        context.count("greetings");
        context.log(event.key(), " version ", event.version(), " is greeted");
        context.put(key, "Hello, " + event.text().substr(0, 100) + "!\n", "text/plain");
    });
}
