// The pace of a running experiment: step by step on the viewer's word, or all at once, until it is cancelled.

export class Cancelled extends Error {}

export class Pace {
  /** @param {boolean} isStepwise @param {() => void} onChange called when it begins or ends to wait */
  constructor(isStepwise, onChange) {
    Object.assign(this, { isStepwise, onChange, isCancelled: false });
    /** @type {(() => void) | null} set while the experiment waits */
    this.resume = null;
  }

  /** Resolves when the next step may begin. */
  async nextStep() {
    if (this.isStepwise && !this.isCancelled) {
      const { promise, resolve } = Promise.withResolvers();
      this.resume = resolve;
      this.onChange();
      await promise;
      this.resume = null;
      this.onChange();
    }
    this.check();
  }

  check() {
    if (this.isCancelled) throw new Cancelled();
  }

  runToEnd() {
    this.isStepwise = false;
    this.resume?.();
  }

  cancel() {
    this.isCancelled = true;
    this.resume?.();
  }
}
