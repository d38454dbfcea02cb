// Validates the option `expiresAt` of `run.interrupt`.
import { optionError } from "../options/value-checks.js";

/**
 * Matches strings that `Date` would misread: it takes "3600" for a year, and "01.02.2030" for the second of January.
 */
const misreadDate = /^\s*(?:[\d.]+\s*$|\d{1,2}[.-]\s*\d{1,2}[.-])/;

/**
 * Returns the time at which an interrupt expires, in the format of AG-UI.
 * @param {unknown} expiresAt
 */
export function expiryOf(expiresAt) {
  if (expiresAt === undefined || expiresAt === null) return undefined;
  const date = typeof expiresAt === "string" && !misreadDate.test(expiresAt) ? new Date(expiresAt) : expiresAt;
  if (!(date instanceof Date) || Number.isNaN(date.getTime()))
    throw optionError("expiresAt", "a Date, or a time in ISO 8601", expiresAt);
  return date.toISOString();
}
