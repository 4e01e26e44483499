"""One of three chained FastAPI services. It changes the first byte, and passes the value on to $NEXT_URL if that is set."""

import functools
import os

import aiohttp
from fastapi import FastAPI, Request, Response

NEXT_URL = os.environ.get("NEXT_URL")
app = FastAPI()
session = functools.cache(aiohttp.ClientSession)  # it keeps its connections


@app.post("/")
async def stage(request: Request) -> Response:
    value = await request.body()
    value = bytes([value[0] + 1]) + value[1:]
    if NEXT_URL:
        async with session().post(NEXT_URL, data=value, raise_for_status=True) as response:
            value = await response.read()
    return Response(value, media_type="application/octet-stream")
