export function userOf(request) {
  const [, id] = /user=(\w+)/.exec(request.headers.get("cookie") ?? "") ?? [];
  if (!id) throw new Error("nobody has signed in");
  return { id, name: id };
}

export const ownsThread = async (user, threadId) => threadId.startsWith(`acme:${user}/`);
