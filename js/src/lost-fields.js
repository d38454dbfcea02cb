// JSON has only the enumerable fields of an object. It lacks getters, the message of an Error, and the content of a Map.
// A step or an agent stores the names of these *lost* fields with its result. The decoded result then gets a guard for
// each name, which throws when the program reads it.

/**
 * @typedef {[type: "lost", names: string[], paths: string[][], others?: string[]]} LostEntry the objects at these paths
 *   have lost the names. `others` has those that were no getters
 */

/** Stands for `Symbol.iterator` in a list of names. */
const iterator = "Symbol.iterator";
/** Without these methods, `Array.from(set)` and `${error}` would give a wrong value. Any other missing method throws. */
const guardedMethods = new Map(
  /** @type {Array<[string, PropertyKey]>} */ ([
    [iterator, Symbol.iterator],
    ["toString", "toString"],
  ]),
);

/**
 * The guards that stand for a method or a hidden value, such as Stripe's `lastResponse`.
 * @type {WeakSet<object>}
 */
const guardsOfOthers = new WeakSet();

/**
 * Reports whether a property is a getter, or the guard of one.
 * @param {PropertyDescriptor | undefined} descriptor
 */
export const isGetter = (descriptor) => descriptor?.get !== undefined && !guardsOfOthers.has(descriptor.get);

/** Collects the lost fields of the objects in one value. */
export class LostFields {
  /**
   * By the JSON of their names, so that many objects of one class share an entry.
   * @type {Map<string, LostEntry>}
   */
  #entries = new Map();
  /** @type {Map<object | null, string[]>} */
  #namesByPrototype = new Map();

  /**
   * @param {object} object what JSON writes
   * @param {() => string[]} pathOf
   */
  add(object, pathOf) {
    const prototype = Object.getPrototypeOf(object);
    const inherited = this.#namesByPrototype.get(prototype) ?? inheritedNames(prototype);
    this.#namesByPrototype.set(prototype, inherited);
    const own = hiddenOwnNames(object);
    if (own.length === 0 && inherited.length === 0) return;

    const names = [...own, ...inherited.filter((name) => !Object.hasOwn(object, name))];
    if (names.length === 0) return;
    const others = names.filter((name) => !isGetter(descriptorOf(object, guardedMethods.get(name) ?? name)));
    const key = JSON.stringify([names, others]);
    const entry = this.#entries.get(key) ?? ["lost", names, [], others];
    this.#entries.set(key, entry);
    entry[2].push(pathOf());
  }

  get entries() {
    return [...this.#entries.values()];
  }
}

/**
 * Returns the descriptor of an own or an inherited property.
 * @param {object | null} owner
 * @param {PropertyKey} key
 * @returns {PropertyDescriptor | undefined}
 */
const descriptorOf = (owner, key) =>
  owner ? (Object.getOwnPropertyDescriptor(owner, key) ?? descriptorOf(Object.getPrototypeOf(owner), key)) : undefined;

/**
 * Returns the own fields that JSON leaves out: those that are not enumerable, and the named ones of an array.
 * @param {object} object
 */
function hiddenOwnNames(object) {
  if (ArrayBuffer.isView(object)) return [];
  const names = Object.getOwnPropertyNames(object);
  // An array lists its indexes first, and then `length`.
  if (Array.isArray(object)) return names.slice(names.lastIndexOf("length") + 1).filter((name) => isData(object, name));
  if (names.length === Object.keys(object).length) return [];
  const hidden = names.filter((name) => !Object.prototype.propertyIsEnumerable.call(object, name));
  // An outer step can return the result of an inner one, with its guards.
  return [
    ...hidden.filter((name) => isData(object, name)),
    ...(Object.hasOwn(object, Symbol.iterator) ? [iterator] : []),
  ];
}

/**
 * Returns what a class adds to a plain object or array, apart from methods whose absence the agent notices anyway.
 * @param {object | null} prototype
 */
function inheritedNames(prototype) {
  /** @type {Set<string>} */
  const names = new Set();
  for (let owner = prototype; owner && !isPlainPrototype(owner); owner = Object.getPrototypeOf(owner)) {
    for (const name of Object.getOwnPropertyNames(owner)) if (isData(owner, name)) names.add(name);
    for (const [name, key] of guardedMethods) if (Object.hasOwn(owner, key)) names.add(name);
  }
  return [...names];
}

/**
 * Recognizes `Object.prototype` and `Array.prototype`, also those of another realm.
 * @param {object} prototype
 */
const isPlainPrototype = (prototype) => Array.isArray(prototype) || Object.getPrototypeOf(prototype) === null;

/**
 * Reports whether a property can have data. It calls no getter, because that can throw or begin work.
 * @param {object} owner
 * @param {string} name
 */
function isData(owner, name) {
  const { get, value } = Object.getOwnPropertyDescriptor(owner, name) ?? {};
  return get !== undefined || (value !== undefined && typeof value !== "function");
}

/**
 * Makes a decoded object throw when its lost fields are read. The guards are not enumerable, and can be overwritten.
 * @param {object} object
 * @param {string[]} names
 * @param {string[]} [others] those that were no getters
 */
export function guardLostFields(object, names, others = []) {
  for (const name of names) {
    const key = guardedMethods.get(name) ?? name;
    if (Object.hasOwn(object, key)) continue;
    const fail = () => {
      const advice = "Let the step or the agent return plain objects and arrays with the fields that you need";
      throw new TypeError(`runlog: the log has not stored ${name} of this result, because JSON drops it. ${advice}`);
    };
    const set = (/** @type {unknown} */ value) =>
      Object.defineProperty(object, key, { value, writable: true, enumerable: true });
    // A library can look for a method without calling it.
    const get = guardedMethods.has(name) ? () => fail : fail;
    if (others.includes(name)) guardsOfOthers.add(get);
    Object.defineProperty(object, key, { get, set, configurable: true });
  }
}
