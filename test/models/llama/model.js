// Makes a model of about 100 kB in the format GGUF. It knows no language: a grammar tells it what to say.
import { Buffer } from "node:buffer";

const width = 32;
const alignment = 32;

/** The model has one token for this whole call. */
const call = '<use>{"name": "tide", "arguments": {"port": "Kiel"}}</use>';

/**
 * As for Qwen, only the first message may be an instruction. As for Gemma and Mistral, user messages and replies must
 * take turns.
 */
const rules = [
  "{% set turn = namespace(of='user') %}{% for message in messages %}",
  "{% if message.role == 'system' %}{% if not loop.first %}{{ raise_exception('an instruction is not first') }}{% endif %}",
  "{% elif message.role != 'tool' %}{% if message.role != turn.of %}{{ raise_exception('the roles do not alternate') }}{% endif %}",
  "{% set turn.of = 'assistant' if message.role == 'user' or message.tool_calls else 'user' %}{% endif %}{% endfor %}",
].join("");

/** llama.cpp learns from the template how the model writes its reasoning and its calls. */
const template = [
  rules,
  "{% if tools %}{{ tools | tojson }}\n{% endif %}{% for message in messages %}<|{{ message.role }}|>\n",
  "{% if message.reasoning_content %}<think>{{ message.reasoning_content }}</think>{% endif %}{% if message.content %}{{ message.content }}{% endif %}",
  '{% for use in message.tool_calls or [] %}<use>{"name": "{{ use.function.name }}", "arguments": {{ use.function.arguments | tojson }}}</use>{% endfor %}',
  "</s>{% endfor %}{% if add_generation_prompt %}<|assistant|>\n{% endif %}",
].join("");

const kinds = { normal: 1, unknown: 2, control: 3, byte: 6 };

/** Among the tokens that a grammar allows, the model takes the one with the highest `liking`. */
const tokens = [
  { text: "<unk>", kind: kinds.unknown },
  { text: "<s>", kind: kinds.control },
  { text: "</s>", kind: kinds.control, liking: 2 },
  ...Array.from({ length: 256 }, (_, byte) => ({
    text: `<0x${byte.toString(16).toUpperCase().padStart(2, "0")}>`,
    kind: kinds.byte,
  })),
  { text: "▁", kind: kinds.normal },
  { text: call.replaceAll(" ", "▁"), kind: kinds.normal, liking: 1 },
];

/** An encoder has the number of its type in GGUF. */
const encoder = (type, encode) => Object.assign(encode, { type });
const u32 = encoder(4, (n) => Buffer.from(Uint32Array.of(n).buffer));
const i32 = encoder(5, (n) => u32(n));
const f32 = encoder(6, (n) => Buffer.from(Float32Array.of(n).buffer));
const u64 = (n) => [u32(n), u32(0)];
const string = encoder(8, (text) => [u64(Buffer.byteLength(text)), Buffer.from(text)]);
const listOf = (encode) => encoder(9, (items) => [u32(encode.type), u64(items.length), items.map(encode)]);
const joined = (...parts) => Buffer.concat(parts.flat(Infinity));

const settings = [
  ["general.architecture", string, "llama"],
  ["llama.context_length", u32, 4096],
  ["llama.block_count", u32, 1],
  ["llama.embedding_length", u32, width],
  ["llama.feed_forward_length", u32, width],
  ["llama.attention.head_count", u32, 1],
  ["llama.attention.layer_norm_rms_epsilon", f32, 1e-5],
  ["tokenizer.chat_template", string, template],
  ["tokenizer.ggml.model", string, "llama"],
  ["tokenizer.ggml.tokens", listOf(string), tokens.map(({ text }) => text)],
  ["tokenizer.ggml.token_type", listOf(i32), tokens.map(({ kind }) => kind)],
];

/** Each row of a tensor repeats one number. The layer adds nothing, so only the output decides. */
const tensors = [
  ["token_embd", tokens.map(() => 1)],
  ["output", tokens.map(({ liking = 0 }) => liking)],
  ...["output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"].map((name) => [name, [1]]),
  ...["attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"].map((name) => [
    `blk.0.${name}`,
    Array(width).fill(0),
  ]),
];

/** Returns the bytes of the file. */
export function tinyModel() {
  const data = tensors.map(([, rows]) => joined(rows.map((value) => Array(width).fill(f32(value)))));
  const head = joined(
    Buffer.from("GGUF"),
    u32(3),
    u64(tensors.length),
    u64(settings.length),
    settings.map(([name, encode, value]) => [string(name), u32(encode.type), encode(value)]),
    tensors.map(([name, rows], at) => [
      string(`${name}.weight`),
      u32(2),
      u64(width),
      u64(rows.length),
      u32(0),
      u64(joined(data.slice(0, at)).length),
    ]),
  );
  return joined(head, Buffer.alloc(-head.length & (alignment - 1)), data);
}
