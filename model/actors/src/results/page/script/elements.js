// Makes and finds the elements of the page.

/**
 * @param {string} tag
 * @param {object} properties
 * @param {(Node | string)[]} children
 */
export const make = (tag, properties, ...children) => {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
};

/**
 * An element of Stateright's page.
 * @param {string} selector
 */
export const part = (selector) => {
  const element = document.querySelector(selector);
  if (!(element instanceof HTMLElement)) throw new Error(`Stateright's page has no ${selector}`);
  return element;
};
