"""Compares a node's costs with those of LiteLLM's own calculator, for each chat model in LiteLLM's file.

    pip install litellm
    runlog dev --prices "$(python scripts/compare-prices.py)"    # without a URL, it prints the path of that file
    python scripts/compare-prices.py http://127.0.0.1:4437

It writes one run for each model and case. It prints a table, and then each cost that differs although it is complete.
These are the results for the 5,134 models of LiteLLM 1.116.0:

    call                            agree   marked as incomplete   differ   only the node has a price
    plain, and with reasoning       4,941     177                    10     6
    reads and writes of the cache   4,691     177                   260     6
    a long prompt                   4,920     177                    31     6
    a cache for an hour               362   4,772                     0     0
    the priority tier               1,135   3,934                    65     0
    the flex tier                     997   4,137                     0     0
    three searches                    656   4,478                     0     0

A marked call lacks a price in the file. Where the two differ, the node follows the model's entry, and LiteLLM has code
for one vendor:

- For Fireworks, it halves the price of cached tokens if the entry has none. It ignores the prices for priority.
- For Perplexity, it ignores the prices for long prompts, for writes of the cache and for each request.
- It takes another entry for five size classes of Together, and for one model of Perplexity.
"""

import collections
import functools
import json
import math
import os
import sys
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

os.environ["LITELLM_LOCAL_MODEL_COST_MAP"] = "True"  # the file of the package, and no download

import litellm

PRICES = Path(litellm.__file__).with_name("model_prices_and_context_window_backup.json")
PLAIN = {"inputTokens": 10_000, "outputTokens": 1000}
CASES: dict[str, dict[str, Any]] = {
    "plain": PLAIN,
    "cache": PLAIN | {"cachedInputTokens": 6000, "cacheWriteInputTokens": 2000},
    "cache for an hour": PLAIN | {"cacheWriteInputTokens": 5000, "cacheWrite1hInputTokens": 3000},
    "reasoning": PLAIN | {"reasoningTokens": 600},
    "long prompt": {"inputTokens": 300_000, "outputTokens": 1000},
    "priority": PLAIN | {"tier": "priority"},
    "flex": PLAIN | {"tier": "flex"},
    "searches": PLAIN | {"webSearches": 3},
}


def chat_models() -> list[tuple[str, str, str]]:
    """Returns the key, the provider and the model's own name for each chat model and each alias of one."""
    entries, models = json.loads(PRICES.read_text()), []
    for key, entry in entries.items():
        target = entries.get(entry.get("alias_of"), entry)
        if target.get("mode") in ("chat", "responses"):
            provider = target["litellm_provider"].split("-")[0].replace("bedrock_converse", "bedrock")
            models.append((key, provider, key.removeprefix(provider + "/")))
    return models


def litellm_cost(key: str, provider: str, call: dict[str, Any]) -> float | None:
    """Returns None if LiteLLM cannot price the call."""
    written, for_an_hour = call.get("cacheWriteInputTokens", 0), call.get("cacheWrite1hInputTokens", 0)
    details = {"cached_tokens": call.get("cachedInputTokens", 0), "cache_creation_tokens": written}
    if for_an_hour:
        lifetimes = {"ephemeral_5m_input_tokens": written - for_an_hour, "ephemeral_1h_input_tokens": for_an_hour}
        details["cache_creation_token_details"] = lifetimes
    searches = {"web_search_requests": call["webSearches"]} if "webSearches" in call else {}
    usage = litellm.Usage(
        prompt_tokens=call["inputTokens"],
        completion_tokens=call["outputTokens"],
        total_tokens=call["inputTokens"] + call["outputTokens"],
        prompt_tokens_details=details | searches,
        completion_tokens_details={"reasoning_tokens": call.get("reasoningTokens", 0)},
        server_tool_use=searches or None,
    )
    response = litellm.ModelResponse(model=key, usage=usage)
    try:
        return litellm.completion_cost(response, key, custom_llm_provider=provider, service_tier=call.get("tier"))
    except Exception:  # it has no class of its own for an unknown model
        return None


def node_cost(url: str, call: dict[str, Any]) -> dict[str, Any]:
    """Writes a run with one model call, and returns its cost."""
    record = {"type": "RAW", "source": "runlog.record", "event": {"modelCall": "1", "usage": [call]}}
    events, run = [{"type": "RUN_STARTED"}, record, {"type": "RUN_FINISHED"}], f"{url}/v1/runs/{uuid.uuid4()}"
    request = urllib.request.Request(run + "/events", json.dumps(events).encode(), {"Content-Type": "application/json"})
    urllib.request.urlopen(request).close()
    with urllib.request.urlopen(run + "/usage") as response:
        return json.load(response)["cost"]["own"]


def verdict(ours: dict[str, Any], theirs: float | None) -> str:
    """Returns the column of the table in which a call counts."""
    if not ours["complete"]:
        return "marked"
    if theirs is None:
        return "only runlog"
    return "agree" if math.isclose(ours["usd"], theirs, rel_tol=1e-6, abs_tol=2e-9) else "differ"


def compare(url: str) -> None:
    """Prints the table and the differences."""
    models, differences = chat_models(), []
    print(f"{len(models)} models")
    for case, counts in CASES.items():
        calls = [{"provider": provider, "model": model} | counts for _, provider, model in models]
        verdicts: collections.Counter[str] = collections.Counter()
        with ThreadPoolExecutor(8) as pool:
            costs = pool.map(functools.partial(node_cost, url), calls)
            for (key, provider, _), ours in zip(models, costs, strict=True):
                theirs = litellm_cost(key, provider, counts)
                verdicts[verdict(ours, theirs)] += 1
                if verdict(ours, theirs) == "differ":
                    differences.append(f"{case}\t{key}\trunlog {ours['usd']}\tLiteLLM {theirs:.9g}")
        print(case, dict(sorted(verdicts.items())), sep="\t", flush=True)
    print(*differences, sep="\n")


if __name__ == "__main__":
    litellm.suppress_debug_info = True
    if len(sys.argv) == 1:
        print(PRICES)
    else:
        compare(sys.argv[1])
