"""Local runs: a handler in this interpreter, whose reads go through the client and whose writes are only recorded."""
