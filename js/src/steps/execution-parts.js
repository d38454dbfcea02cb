// All steps of a run share a few objects, such as the run's queue of appends and its timers. This file lists these
// parts, creates them, and connects them. The other files of this folder get them as one object.
import { Journal } from "../records/journal.js";
import { Outbox } from "./append-queue.js";
import { ConcurrencySlot } from "./concurrency-slot.js";
import { DrainGate } from "./drain-gate.js";
import { OpenSteps } from "./open-steps.js";
import { RunningFunctions } from "./running-functions.js";
import { Waits } from "./wait-scheduler.js";
/** @import { HeldRun, Json, Level, Nodes, Steps, Tenant } from "../types.js" */

/**
 * @typedef {Object} Parts
 * @property {Steps} steps the execution of the run, which owns these parts
 * @property {Nodes} nodes sends requests to the cluster
 * @property {HeldRun} heldRun the run with this host's lease
 * @property {AbortController} halt aborts when no step of the run may begin
 * @property {Journal} journal what earlier hosts have left in the log
 * @property {Outbox} outbox the queue of the run's appends
 * @property {ConcurrencySlot} slot is given up while the run waits for children
 * @property {OpenSteps} openSteps releases the run when all its steps only wait
 * @property {Waits} waits ends the waits for times, messages and children
 * @property {DrainGate} drainGate keeps new steps from beginning during a graceful shutdown
 * @property {RunningFunctions} functions calls the functions of steps, and knows which of them run
 * @property {Level} level checks which features the cluster has
 * @property {Tenant} tenant converts ids between the cluster's form and the program's
 */

/**
 * @typedef {Object} PartsOptions
 * @property {Json} [input] of the run, if the caller has given it
 * @property {AbortSignal} draining aborts when a graceful shutdown begins
 * @property {Level} level
 * @property {Tenant} tenant
 */

/**
 * @param {Pick<Parts, "steps" | "nodes" | "heldRun" | "halt">} run
 * @param {PartsOptions} options
 * @returns {Parts}
 */
export function createParts({ steps, nodes, heldRun, halt }, { input, draining, level, tenant }) {
  const hasDecisions = input?.resume?.length > 0;
  const journal = new Journal(nodes, heldRun, hasDecisions);
  const outbox = new Outbox(heldRun);
  const slot = new ConcurrencySlot(heldRun);
  const openSteps = new OpenSteps(heldRun, outbox, slot, draining);
  const waits = new Waits(heldRun, halt, openSteps, slot);
  const drainGate = new DrainGate(heldRun, openSteps, draining);
  const functions = new RunningFunctions({ steps, heldRun, journal, slot });

  heldRun.waits = waits;
  // A drain can be a reason to release a run that only waits.
  heldRun.onDrain = () => openSteps.review();
  return { steps, nodes, heldRun, halt, journal, outbox, slot, openSteps, waits, drainGate, functions, level, tenant };
}
