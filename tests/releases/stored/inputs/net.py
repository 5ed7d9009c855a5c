"""A model with a frozen layer, and a data set whose validation split is cut from its end."""

import torch


class Net(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.frozen = torch.nn.Linear(3, 4).requires_grad_(False)
        self.head = torch.nn.Linear(4, 2)

    def forward(self, x):
        return self.head(torch.relu(self.frozen(x)))


def points(count, start):
    index = torch.arange(start, start + count)
    x = torch.stack([index % 7 - 3, index % 5 - 2, index % 3 - 1], dim=1) / 4
    return torch.utils.data.TensorDataset(x, (x.sum(dim=1) > 0).long())
