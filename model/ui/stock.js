
// Added to Stateright's own script, which keeps silent about errors, and keeps its states after a restart.
{
  const message = document.createElement("div");
  message.id = "message";
  message.role = "alert";
  message.hidden = true;
  document.body.prepend(message);

  /** @param {string} text */
  const complain = (text) => {
    const link = document.createElement("a");
    link.href = ".";
    link.textContent = "Open the start";
    message.replaceChildren(`${text} `, link);
    message.hidden = false;
  };

  const instance = () => fetch("/quorate/.instance").then((answer) => answer.text(), () => null);
  const first = instance();
  const STOPPED = "The Explorer does not answer. Start it again, then reload this page.";

  const showAddress = /** @type {() => Promise<void>} */ (window.onhashchange);
  window.onhashchange = async () => {
    const present = await instance();
    if (present === null) return complain(STOPPED);
    if (present !== (await first)) return complain("The Explorer was started again, so this page is outdated.");
    message.hidden = true;
    await showAddress();
  };

  addEventListener("unhandledrejection", async () => {
    const hasStopped = (await instance()) === null;
    complain(hasStopped ? STOPPED : "This link is incomplete, or belongs to another model.");
  });
}
