/**
 * Returns a function that creates one value for each object. The value lives as long as its object.
 * @template {object} K
 * @template V
 * @param {(owner: K) => V} create
 * @returns {(owner: K) => V}
 */
export function perObject(create) {
  const values = new WeakMap();
  return (owner) => {
    if (!values.has(owner)) values.set(owner, create(owner));
    return values.get(owner);
  };
}
