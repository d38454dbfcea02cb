// The declarations of a library can add a newer edition of JavaScript to a whole program. tsconfig.portable.json would
// then accept code that is too new. These lines fail in that case.
export const newerFeatures = [
  // @ts-expect-error ES2024
  Promise.withResolvers,
  // @ts-expect-error ES2025
  new Set().union,
  // @ts-expect-error ES2025
  new Set().values().map,
  // @ts-expect-error ES2026
  Array.fromAsync,
];
