// Runs a change of one or several files, reports it, and ties its *Undo* to it.
//
// A *change* is what one press of a button asks for. It has one *step* for each file; steps.js makes those. A change that
// takes up files which the one before left unfinished continues that one, so its message and its *Undo* cover both.

import { emit } from './api.js';
import { announce, baseName, bdi, counted } from './dom.js';
import { failureText, settle } from './outcome.js';
import { clearReports, showReport } from './reports.js';

// The steps of the change that has ended last.
/** @type {Step[]} */
let lastSteps = [];

/** @param {Step[]} steps @param {...Outcome<string>['state']} states */
const stepsIn = (steps, ...states) => steps.filter(({ outcome }) => outcome && states.includes(outcome.state));

// Resolves to whether all steps are done.
/** @param {Change} change */
export async function runChange(change) {
  const steps = continuing(change.steps).slice(change.isSingle ? -1 : 0);
  lastSteps = [];
  clearReports({ keepsUndo: true });
  const report = change.isSingle ? null : showReport();

  let failure;
  for (const step of steps) {
    if (!change.steps.some(({ id }) => id === step.id) || step.outcome?.state === 'done') continue;
    if (change.isStopped?.()) break;
    report?.update(`${change.verb} ${stepsIn(steps, 'done').length} of ${counted(steps.length, 'file')}…`, { isRunning: true });
    const outcome = await runStep(step);
    if (outcome.state === 'done') continue;
    failure = outcome;
    // After any other failure, the next file would fare no better.
    if (outcome.error.why !== 'gone' && outcome.error.why !== 'changed') break;
  }
  lastSteps = steps;

  const isDone = stepsIn(steps, 'done').length === steps.length;
  const text = change.isSingle ? singleText(change, steps[0]) : summary(change.verb, steps, failure);
  const undo = isDone || !change.retry ? undoOf(change, steps) : change.retry;
  if (change.isSingle && isDone && !undo) announce(`${change.verb}.`);
  else (report ?? showReport()).update(text, { undo });
  if (isDone) change.onDone?.(steps.flatMap(({ outcome }) => (outcome?.state === 'done' ? outcome.result : [])));
  return isDone;
}

/** @param {Step} step */
export async function runStep(step) {
  step.outcome = await settle(step.send, step.outcome?.state === 'unknown');
  step.onOutcome?.(step.outcome);
  return step.outcome;
}

// Returns the steps of the change that `wanted` begins or continues. A step remembers that it may have taken effect.
/** @param {Step[]} wanted */
function continuing(wanted) {
  const unfinished = new Map(lastSteps.filter(({ outcome }) => outcome?.state !== 'done').map((step) => [step.id, step]));
  if (!wanted.some(({ id }) => unfinished.has(id))) return wanted;
  const resumed = wanted.map((step) => unfinished.get(step.id) ?? step);
  return [...stepsIn(lastSteps, 'done', 'unknown').filter((step) => !resumed.includes(step)), ...resumed];
}

// Returns the action of *Undo*, if anything can be taken back. That includes steps which may have taken effect.
/** @param {Change} change @param {Step[]} steps */
function undoOf({ verb, onUndone }, steps) {
  const inverses = stepsIn(steps, 'done', 'unknown').flatMap((step) => step.inverse?.() ?? []);
  if (!inverses.length) return undefined;
  const undo = async () => {
    lastSteps = [];
    await runChange({ verb: verb === 'Moved' ? 'Moved back' : 'Restored', steps: inverses, retry: undo, onDone: onUndone });
    emit('changed');
  };
  return undo;
}

/** @param {Change} change @param {Step} step @returns {Child} */
function singleText({ verb }, { key, outcome }) {
  const name = bdi(baseName(key));
  if (outcome && outcome.state !== 'done') return [name, ' · ', failureText(outcome, verb.toLowerCase())];
  return [name, verb === 'Deleted' ? ' is in the trash.' : ` was ${verb.toLowerCase()}.`];
}

/** @param {string} verb @param {Step[]} steps @param {Unsuccessful} [failure] @returns {Child} */
function summary(verb, steps, failure) {
  const done = stepsIn(steps, 'done');
  const count = `${done.length < steps.length ? `${done.length} of ` : ''}${counted(steps.length, 'file')}`;
  const renamed = done.filter(({ key, outcome }) => outcome?.state === 'done' && baseName(outcome.result) !== baseName(key));
  const names = renamed.length && verb !== 'Kept' ? `, ${renamed.length} of them under another name` : '';
  const sentence = `${verb} ${count}${names}${failure ? `: ${failure.error.message}` : ''}.`;

  const unknown = stepsIn(steps, 'unknown');
  if (!unknown.length) return sentence;
  const subject = unknown.length === 1 ? [bdi(baseName(unknown[0].key)), ' was'] : [`${unknown.length} more were`];
  return [sentence, ' It is unknown whether ', subject, ` ${verb.toLowerCase()}.`];
}
