// A click on a tab selects its language in all tabs of the page. Debian 12's theme cannot do that yet.
const tabLabels = [...document.querySelectorAll('.tabbed-labels > label')];
for (const clicked of tabLabels) {
  clicked.addEventListener('click', () => {
    const top = clicked.getBoundingClientRect().top;
    for (const label of tabLabels) {
      if (label.textContent === clicked.textContent) label.control.click();
    }
    // The examples above have changed their heights.
    scrollBy(0, clicked.getBoundingClientRect().top - top);
  });
}
