// Rounds in which the systems take turns, and the ratios of their figures.
import { Lab } from "./lab.js";

/** @typedef {Record<string, number>} Figures */
/**
 * The figures of each system in each round.
 * @typedef {Record<string, Figures[]>} Rounds
 */
/**
 * Starts the servers of a system, and measures it.
 * @typedef {(lab: Lab, round: number) => Promise<Figures>} Measurement
 */

/**
 * Measures some systems once in each round, with new servers. Every second round has the opposite order.
 * @param {Record<string, Measurement>} measurements
 * @param {string[]} systems
 * @param {number} count
 */
export async function measureRounds(measurements, systems, count) {
  /** @type {Rounds} */
  const rounds = {};
  for (let round = 0; round < count; round++) {
    for (const system of round % 2 ? systems.toReversed() : systems) {
      const lab = new Lab(system);
      const figures = await measurements[system](lab, round);
      await lab.close();
      (rounds[system] ??= []).push(figures);
      const texts = Object.entries(figures).map(([figure, value]) => `${figure} ${value.toFixed(2)}`);
      console.error(`round ${round + 1}, ${system}:`, texts.join(", "));
    }
  }
  return rounds;
}

/**
 * Returns a figure of all rounds that have it.
 * @param {Rounds} rounds
 * @param {string} system
 * @param {string} figure
 */
export const valuesOf = (rounds, system, figure) =>
  (rounds[system] ?? []).map((figures) => figures[figure]).filter(Number.isFinite);

/**
 * It is NaN without values.
 * @param {number[]} values
 */
export function median(values) {
  const [sorted, middle] = [values.toSorted((a, b) => a - b), (values.length - 1) / 2];
  return (sorted[Math.floor(middle)] + sorted[Math.ceil(middle)]) / 2;
}
