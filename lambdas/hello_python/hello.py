"""hello.c in Python: answers each object put under hello/ with a greeting under greetings/.

    curl -F file=@hello.py 'http://127.0.0.1:8080/v1/lambdas?name=hello'
"""

from sluice_lambda import on_prefix


@on_prefix("hello/")
def greet(event, context):
    key = "greetings/" + event.key.removeprefix("hello/")
    if event.deleted:  # only with the option --deletes
        context.remove(key)
        return
    context.count("greetings")
    print(event.key, "version", event.version, "is greeted")
    context.put(key, b"Hello, " + event.value[:100] + b"!\n", "text/plain")
